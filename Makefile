# Each target installs the packages that it needs, or prints what to install. `make help` shows the text after `##`.
.PHONY: help demo example service test test-long lint format generate check-schema simulate torture crash-test
.PHONY: check-api documentation compare-queries fuzz interop benchmark install install-c test-c soak check-platforms
.PHONY: simulate-programs package test-release test-python

help: ## List these targets
	@echo "Usage: make TARGET [OPTION=VALUE]..."
	@echo
	@sed -n -E 's/^([a-z-]+):.*## (.*)/\1|\2/p' Makefile | awk -F '|' '{ printf "  %-19s%s\n", $$1, $$2 }'
	@echo
	@echo "Start with \"make demo\". The first build takes a few minutes."

demo: ## Run three nodes that crash and restart, and check that no acknowledged row is lost
	@scripts/install-dependencies sqlite
	@scripts/demo

example: ## Run a program with typed queries while the leaders of its cluster fail
	@scripts/install-dependencies sqlite
	@scripts/example

service: ## Run three instances of a web service, and kill their leaders under HTTP load
	@scripts/install-dependencies sqlite browser
	@scripts/service

# DESTDIR is optional. PROGRAM=PATH installs a program that is already built.
install: ## Install the program dqlite with shell completions (PREFIX=/usr/local)
	@scripts/install "$(or $(PREFIX),/usr/local)" "$(PROGRAM)"

# DESTDIR, LIBDIR, CC, CPPFLAGS, CFLAGS, and LDFLAGS are optional.
install-c: ## Install the C client library, without Swift (PREFIX=/usr/local, TLS=openssl)
	@scripts/install-c "$(or $(PREFIX),/usr/local)"

package: ## Build tarballs and Debian packages of the program and the C client, and a wheel, in .build/packages
	@scripts/package

test: ## Build and run the tests of all features
	@scripts/install-dependencies sqlite sqlite-shell protobuf openssl \
	    $(if $(filter Linux,$(shell uname)),test-runner shell python)
	@scripts/test

test-long: ## Run all tests at full size, the simulators, and the other harnesses (MINUTES=50, STAGES="A B")
	@scripts/test-long $(or $(MINUTES),50) "$(STAGES)"

test-release: ## Check the packages, sanitizers, and planted defects (STAGES="A B")
	@scripts/test-long --release $(or $(MINUTES),50) "$(STAGES)"

lint: ## Check formatting and prose, and run the linters for other languages
	@scripts/install-dependencies sqlite lint libpq pip python-package
	@swift format lint --strict --recursive --parallel $$(scripts/swift-sources)
	@scripts/lint-prose
	@scripts/lint-other-languages

format: ## Format the Swift code
	@swift format --in-place --recursive --parallel $$(scripts/swift-sources)

generate: ## Generate code and documentation from schema/
	@scripts/install-dependencies protobuf
	@scripts/generate
	@scripts/generate-oracle

check-schema: ## Check that schema/ is compatible with the released protocol
	@scripts/install-dependencies protobuf
	@scripts/check-schema --strict

check-api: ## Check that the public API is compatible with the last release
	@scripts/install-dependencies sqlite protobuf python
	@scripts/check-api

check-platforms: ## Type-check the products for macOS and musl, and the tests for macOS, on Linux
	@scripts/install-dependencies sqlite protobuf python pip openssl
	@scripts/check-platforms --tests

documentation: ## Build the API reference of Dqlite and DqliteClient in .build/documentation
	@scripts/install-dependencies sqlite python
	@scripts/documentation

# SEEDS=N runs N random seeds. SECONDS=N runs as many as possible in that time. SEED=N runs one seed and prints a trace.
simulate: ## Simulate clusters with faults (SEEDS=1000, SECONDS=N, or SEED=N)
	@scripts/install-dependencies sqlite
	@scripts/simulate $(if $(SEED),--seed $(SEED) --trace,$(if $(SEEDS),--seeds $(SEEDS)) \
	    $(if $(SECONDS),--seconds $(SECONDS)) $(if $(SEEDS)$(SECONDS),,--seeds 1000))

simulate-programs: ## Run the real programs in simulated time with faults (SECONDS=120, or SEED=N)
	@scripts/install-dependencies sqlite
	@scripts/simulate-programs $(if $(SEED),--seed $(SEED) --trace,--seconds $(or $(SECONDS),120))

# SEED=N, NODES=N, TLS=yes, and FAULTS=kill,stop,partition,... are optional.
torture: ## Run a real cluster under faults and check what clients saw (MINUTES=2)
	@scripts/install-dependencies sqlite protobuf go-dqlite python-package
	@scripts/torture --minutes $(or $(MINUTES),2) $(if $(SEED),--seed $(SEED)) $(if $(NODES),--nodes $(NODES)) \
	    $(if $(FAULTS),--faults $(FAULTS)) $(if $(filter-out no,$(TLS)),--tls)

# The torture test kills about 20 times in a minute.
crash-test: ## Repeatedly kill a node under load, and check its data (about KILLS=200 times)
	@scripts/install-dependencies sqlite protobuf go-dqlite python-package
	@scripts/torture --nodes 1 --faults kill --without-hostile-client --minutes $$((($(or $(KILLS),200) + 19) / 20))

# SEED=N, PAGES_PER_SECOND=N, and SMALL_BOUNDS=yes are optional.
soak: ## Run a real cluster continuously, and check that nothing keeps growing (MINUTES=10)
	@scripts/install-dependencies sqlite
	@scripts/soak --minutes $(or $(MINUTES),10) $(if $(SEED),--seed $(SEED)) \
	    $(if $(PAGES_PER_SECOND),--pages-per-second $(PAGES_PER_SECOND)) \
	    $(if $(filter-out no,$(SMALL_BOUNDS)),--small-bounds)

compare-queries: ## Compare generated functions with the results of random statements (SECONDS=60)
	@scripts/install-dependencies sqlite micromamba
	@scripts/compare-queries --seconds $(or $(SECONDS),60)

fuzz: ## Feed random bytes to the decoders (SECONDS_PER_TARGET=60)
	@scripts/install-dependencies protobuf
	@scripts/fuzz $(or $(SECONDS_PER_TARGET),60)

interop: ## Test the node with an unmodified go-dqlite client
	@scripts/install-dependencies sqlite go-dqlite
	@scripts/interop

test-c: ## Test the C client library with sanitizers, faulty servers, and failovers
	@scripts/install-dependencies sqlite protobuf python c-dqlite c-client openssl go-dqlite
	@scripts/test-clients c

test-python: ## Install the Python package in a new virtual environment, and test it against real nodes
	@scripts/install-dependencies sqlite python-package
	@scripts/test-python

benchmark: ## Compare the speed of a node with plain SQLite, and of a cluster with C dqlite and PostgreSQL
	@scripts/install-dependencies sqlite protobuf c-dqlite go-dqlite postgres python-package libpq sysbench
	@scripts/benchmark
