// Starts Swagger UI on the page /docs.

// On /clusters/NAME/docs, each request is for that cluster.
const clusterPrefix = location.pathname.replace(/\/docs\/*$/, "");

function addClusterPrefix(request) {
  const url = new URL(request.url, location.origin);
  url.pathname = clusterPrefix + url.pathname;
  request.url = url.href;
  return request;
}

// Swagger UI resolves the security schemes at its start, and for that converts the whole document, which
// takes seconds. They have no references.
function requestResolvedSubtree(resolve) {
  return (path) => path.join("/") !== "components/securitySchemes" && resolve(path);
}

const swaggerUi = SwaggerUIBundle({
  dom_id: "#swagger-ui",
  url: "/openapi.json",
  queryConfigEnabled: false, // a link cannot name another document
  validatorUrl: null,
  requestInterceptor: addClusterPrefix,
  plugins: [() => ({ statePlugins: { spec: { wrapActions: { requestResolvedSubtree } } } })],
  docExpansion: "none", // the routes of Kubernetes are many
  onComplete: () => swaggerUi.layoutActions.show(["operations-tag", "ganger"], true),
  defaultModelsExpandDepth: 0,
});
