// Sphinx's weights for a search. Among equal matches the guide comes first, and the internals come last.
var Scorer = {
  score: ([page, _title, _anchor, _description, score]) => {
    if (/^docs\/(decisions|internals)\/|^tests\/|^CHANGELOG$|^docs\/README$/.test(page)) return score - 8;
    return /^docs\/[^/]+$/.test(page) ? score + 4 : score;
  },
  objNameMatch: 11,
  objPartialMatch: 2,
  objPrio: { 0: 5, 1: 5, 2: -5 },
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
};
