# What can be done with this folder. Python 3.15 or newer with venv and pip is all it needs: each target
# sets up .venv by itself, from the lock files alone, and again whenever they change.

.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
.PHONY: help demo demo-cluster test pytest test-all test-nodes image lint format bench soak docs site pictures lock clean force

# No setting of one's own shell or pip sends packages, or Python's eyes, elsewhere than to .venv.
unexport PYTHONHOME PYTHONPATH PYTHONSAFEPATH PIP_CONSTRAINT PIP_PREFIX PIP_ROOT PIP_TARGET
# Without bytecode, each process of the tests would compile ganger again, and each run all tests.
unexport PYTHONDONTWRITEBYTECODE
export PIP_DISABLE_PIP_VERSION_CHECK := 1
export PIP_NO_INPUT := 1
export PIP_REQUIRE_HASHES := 0
export PIP_REQUIRE_VIRTUALENV := 0
export PIP_USER := 0

# The system's Python comes first. Distributions optimize their builds; pyenv's take a fifth longer.
PYTHON := /usr/bin/python3.15 python3.15 python3 python
VENV_PYTHON := .venv/bin/python
# A lock file is complete. With --no-deps, pip resolves nothing, so no new release can break the set-up.
INSTALL := $(VENV_PYTHON) -m pip install --quiet --no-deps
PYTEST := $(VENV_PYTHON) -m pytest --numprocesses=auto --dist=worksteal
COMPILE := .venv/bin/uv pip compile --quiet --upgrade --universal --fork-strategy fewest \
	--python-version 3.15 --generate-hashes --no-header --annotation-style line

help: ## print this list
	@sed -n 's/^\([a-z-]*\):.*## /  make \1	/p' Makefile | expand -t 21

demo: .venv/runtime ## audit and replay a rejection, in the trace of a real GPU cluster
	@$(VENV_PYTHON) -m examples.demo

demo-cluster: .venv/dev ## run two Jobs on a real control plane, with kube-scheduler and with ganger
	@PYTHONPATH=tests $(VENV_PYTHON) -m support.real_cluster.two_jobs

test: .venv/dev ## run the quick tests, as before each commit; ARGS=-x goes to pytest
	@$(MAKE) --no-print-directory --jobs=2 --keep-going $(if $(CI),lint) pytest

pytest: .venv/collected
	$(PYTEST) $(ARGS)

test-all: ## run .ci/run with all rounds, seeds and recordings, as before a release; ARGS as above
	@TEST_SIZE=full .ci/run

# $(origin): only the command line can name a cluster, never a variable that the shell happens to have.
given = $(if $(findstring command line,$(origin $1)),$2='$($1)')
test-nodes: .venv/dev ## test with a real kubelet in QEMU; CONTEXT=kind-kind uses that cluster; ONLY=gang
	@PYTHONPATH=tests $(VENV_PYTHON) -m support.real_nodes $(ONLY) $(call given,CONTEXT,--context) $(call given,IMAGE,--image) $(call given,BASE,--base)

# BUILDER=docker chooses the program. ARCHIVE=FILE also saves the image, as `docker save` does.
BUILDER := buildah podman docker
TAG := ganger:$(shell sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml)
ARCHIVE :=
image: ## build the container image with buildah, podman or docker; TAG=ganger:test BASE=python:3.15
	@for builder in $(BUILDER) ''; do \
	  test -n "$$builder" || { \
	    echo 'make image needs one of "$(BUILDER)": each is missing, or its command "info" fails.' >&2; exit 1; }; \
	  "$$builder" info >/dev/null 2>&1 && break; \
	done; \
	set -ex; \
	"$$builder" build --file deploy/Containerfile --tag '$(TAG)' $(call given,BASE,--build-arg=BASE) .; \
	$(if $(ARCHIVE),case "$$builder" in \
	  (*buildah) "$$builder" push '$(TAG)' 'docker-archive:$(ARCHIVE):$(TAG)';; \
	  (*) "$$builder" save --output '$(ARCHIVE)' '$(TAG)';; \
	esac)

lint: .venv/dev ## check style, types and imports
	$(VENV_PYTHON) -m ruff check .
	$(VENV_PYTHON) -m ruff format --check .
	$(VENV_PYTHON) -m mypy
	.venv/bin/lint-imports --no-logo

format: .venv/dev ## rewrite the code in the style that lint checks
	$(VENV_PYTHON) -m ruff check --fix-only .
	$(VENV_PYTHON) -m ruff format .

bench: .venv/dev ## measure; ONLY=fold measures one thing
	@PYTHONPATH=tests $(VENV_PYTHON) -m benchmarks $(ONLY)

soak: .venv/dev ## kill, pause and overload servers for ten minutes; ONLY=kills MINUTES=60 ROUNDS=20 SEED=1
	@PYTHONPATH=tests $(VENV_PYTHON) -m support.soak $(ONLY) $(MINUTES:%=--minutes=%) $(ROUNDS:%=--rounds=%) $(SEED:%=--seed=%)

docs: .venv/dev ## write the generated parts of the manual, and the outputs of its examples
	$(VENV_PYTHON) -m pytest tests/manual -k 'not stateful_test' --rewrite-golden $(ARGS)

site: .venv/site ## build the manual as a web site in build/site; a broken link fails the build
	@rm -rf build/site build/doctrees # Sphinx would not check the links of an unchanged page again
	$(VENV_PYTHON) -m sphinx --quiet --fail-on-warning --conf-dir docs/site --doctree-dir build/doctrees . build/site
	@echo 'Open build/site/index.html in a browser.'

pictures: .venv/dev ## take the pictures of the web page for the docs; needs Chromium
	@PYTHONPATH=tests $(VENV_PYTHON) -m support.pages.pictures

lock: .venv/lock ## move the lock files to the newest that pyproject.toml allows
	$(COMPILE) pyproject.toml --group dev --output-file requirements/dev.lock
	$(COMPILE) pyproject.toml --group build --constraint requirements/dev.lock \
		--output-file requirements/runtime.lock
	$(COMPILE) --group pyproject.toml:site --constraint requirements/dev.lock \
		--output-file requirements/site.lock
	$(COMPILE) --group pyproject.toml:lock --output-file requirements/lock.lock

clean: ## remove what set-up and tools have made
	rm -rf .venv build dist *.egg-info
	rm -rf .hypothesis .import_linter_cache .mypy_cache .pytest_cache .ruff_cache
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

# A .venv that was copied here, or whose Python is gone or too old, is made anew.
IS_NEW_ENOUGH := -c 'import sys; sys.exit(sys.version_info < (3, 15))'
PLACE := $(shell $(VENV_PYTHON) $(IS_NEW_ENOUGH) 2>/dev/null && cat .venv/place 2>/dev/null)
ifneq "$(PLACE)" "$(CURDIR)"
.venv/place: force
endif
.venv/place:
	@for python in $(PYTHON); do \
	  "$$python" $(IS_NEW_ENOUGH) 2>/dev/null || continue; \
	  found="$$python"; "$$python" -c 'import ensurepip, venv' 2>/dev/null && break; \
	done; \
	test -n "$$found" || { \
	  echo 'ganger needs Python 3.15 or newer: none of "$(PYTHON)" is. make PYTHON=... names another.' >&2; exit 1; }; \
	"$$found" -c 'import ensurepip, venv' 2>/dev/null || { \
	  echo "ganger needs venv and pip: $$found lacks them. On Debian and Ubuntu, install python3-venv." >&2; exit 1; }; \
	echo "Setting up .venv with $$("$$found" --version); once, for about a minute" >&2; \
	"$$found" -m venv --clear .venv
	@pwd -P > $@

# --no-compile: the demo imports only a part of these packages, and Python compiles that part on import.
.venv/runtime: .venv/place requirements/runtime.lock pyproject.toml setup.py
	@$(INSTALL) --no-compile --require-hashes --requirement requirements/runtime.lock
	@PYTHONWARNINGS=ignore $(INSTALL) --no-build-isolation --editable .
	@touch $@

# --no-compile: most modules of these tools are never imported.
.venv/dev: .venv/runtime requirements/dev.lock
	@$(INSTALL) --no-compile --require-hashes --requirement requirements/dev.lock
	@$(VENV_PYTHON) -m compileall -q ganger/*/ # once, or else each process of the tests would
	@touch $@

# Compiles the tests once, which else each worker would do. If that fails, the run of the tests says why.
.venv/collected: .venv/dev
	@$(VENV_PYTHON) -m pytest --collect-only >/dev/null 2>&1 || true
	@touch $@

.venv/site: .venv/runtime requirements/site.lock
	@$(INSTALL) --no-compile --require-hashes --requirement requirements/site.lock
	@touch $@

.venv/lock: .venv/place requirements/lock.lock
	@$(INSTALL) --require-hashes --requirement requirements/lock.lock
	@touch $@
