# Every command of the project. `make help` lists them.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Tests and the programs that they start are compiled once, with the profile `dev`. Images for users and benchmarks
# have release programs, which are linked statically. BUILD=release gives these to any other command, too.
#
# Cargo compiles a dependency with the features that the selected targets need. So each build selects all packages
# (--workspace) and picks programs with --bin, and `dev` also selects one small test, which brings the features of all
# tests. Otherwise the dependencies would be compiled again and again.
BUILD ?= dev
TARGET := $(shell rustc -vV 2>/dev/null | sed -n 's/^host: //p')
COMPILE_dev := cargo build --locked --workspace --test lost_marks
# Optimising all crates together saves a tenth of the broker's CPU. It takes minutes on one core, so it is not in
# Cargo.toml, where `cargo run --release` would get it too.
LTO := RUSTC_WORKSPACE_WRAPPER="$(CURDIR)/release/rustc-lto"
# jemalloc aborts if the kernel's pages are larger than those it was built for. On arm64 they have up to 2^16 bytes.
PAGES := $(if $(filter aarch64-%,$(TARGET)),JEMALLOC_SYS_WITH_LG_PAGE=16)
COMPILE_release := $(LTO) $(PAGES) RUSTFLAGS="-C target-feature=+crt-static -C embed-bitcode=yes" cargo build --release --locked --target $(TARGET) --workspace --features jemalloc
# BUILD=sim is only for the simulator. Planted bugs are off unless a run names them, so `mutants` shares this build.
COMPILE_sim := cargo build --locked --profile sim -p holdfast-sim --features holdfast-sim/mutants
BIN_sim := target/sim
BIN_dev := target/debug
BIN_release := target/$(TARGET)/release
COMPILE = $(or $(COMPILE_$(BUILD)),$(error BUILD is dev, release or sim, not $(BUILD)))
BIN = $(BIN_$(BUILD))
PROGRAMS := holdfast-broker holdfast-operator holdfast-csi holdfast-e2e kubectl-holdfast
# The other names of holdfast-broker.
TOOLS := rabbitmqctl $(addprefix rabbitmq-,diagnostics upgrade streams plugins server)
IMAGES := target/images
# The one place of the version is Cargo.toml. `make crds` copies it into the chart.
VERSION := $(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
RELEASE := target/dist/holdfast-$(VERSION)
IMAGE_PREFIX := holdfast
CACHE := $(or $(HOLDFAST_CACHE),$(HOME)/.cache/holdfast)

CONSOLE_CHECKS := $(CACHE)/console-checks/node_modules

CLUSTER_TOOL := tests/cluster/cluster
E2E = $(BIN)/holdfast-e2e
E2E_IMAGES = --broker-image "$$(cat $(IMAGES)/broker.name)" --operator-image "$$(cat $(IMAGES)/operator.name)"
SEEDS ?= 200
CASE ?=
FAULT ?=
RUNS ?= 1
STRIKES ?= 20
PREVIOUS ?= HEAD^
OTHER := target/previous
MESSAGES ?=
# The end-to-end cases of `make test`. `make test-all` runs the others that need no name.
MAIN_CASES := ready management leader-kill roll backup
# Those that start an S3 server.
S3_CASES := archive archive-outage standby failback

# The tests in Rust that only `make test-all` runs, by parts of their names: they are slow, and rarely fail. The first
# line kills the operator after each of its calls. The others are long scenarios, most of them in the simulator.
SLOW_TESTS := killed:: a_new_operator_completes \
  nothing_is_lost_when_replication_policies a_joining_member_gets_its_share_of_busy queues_with_two_replicas_recover \
  a_disk_that_was_copied_later copies_of_the_disks_do_not_harm runs_with_lost_disks_find \
  a_barrier_is_consistent_over_all_queues every_point_of_an_archive_is_consistent leaders_do_not_wander \
  ending_sessions_takes_linear_time a_thousand_idle_groups whose_replicas_have_all_diverged a_failover_its_lost_messages
TESTS_main := $(SLOW_TESTS:%=--skip %)
TESTS_others := $(SLOW_TESTS)

# The browser tests of `make test`. They open every page of the console.
MAIN_PAGES := test_console.LogIn test_console.Pages

RUN_CLIENTS = $(CACHE)/python/bin/python tests/clients/run --broker $(or $(BROKER),$(BIN)/holdfast-broker)
# The cases of `make test-clients`. They need only Python clients.
MAIN_CLIENTS := $(addprefix kafka.,librdkafka tools restores logins transactions.Transactions failover.Failover.test_confluent_kafka) stomp \
  $(addprefix mqtt.,mqtt_cases mqtt_users exactly_once moves lost_retained backups) $(addprefix mixed.,crossing single failover) \
  $(addprefix amqp1.,proton_cases failover.DeadMember.test_proton) links.shovels.Backlog queues \
  $(addprefix logins.,names scram.Verifiers certificates renewals imports http_backend mosquitto.Conversion)

# The columns of the tables that `make test` runs. The others each need a second cluster, or kill members.
MAIN_PROMISES := guards indirect survival.RestoreVhost survival.Move survival.Shovel survival.Policy

# Scripts are found by their first line, since most of them have no extension.
SHELL_SCRIPTS = $$(git grep -lE '^(\#!/usr/bin/env bash|\# shellcheck shell=bash)')
PYTHON_SCRIPTS = $$(git grep -lE '^\#!/usr/bin/env python3')

# `make help` lists each target that has a `##` comment, in the first group that matches its name.
HELP_FIRST := install demo quick lint test e2e crds docs image bench
HELP_GROUPS := $(HELP_FIRST:%="Start here=%") "Tests=check|test-.*|lint-.*|compat.*" "Simulator and failure drills=sim.*|mutants|drill" \
  "Local Kubernetes=cluster-.*|e2e-.*" "Build, release and setup=.*"

.PHONY: help
help: ## list the commands
	@rest=$$(sed -nE 's/^([a-z0-9-]+):.*## /  \1\t/p' $(MAKEFILE_LIST)); title=; \
	for group in $(HELP_GROUPS); do \
	  test "$$title" = "$${group%=*}" || printf '%b%s:\n' "$${title:+\n}" "$${group%=*}"; \
	  title=$${group%=*}; names="^  ($${group#*=})[[:space:]]"; \
	  sed -nE "/$$names/p" <<<"$$rest"; rest=$$(sed -E "/$$names/d" <<<"$$rest"); \
	done | expand -t 22

.PHONY: install
install: ## install what the project needs on a new machine (Debian, as root)
	.ci/install

.PHONY: install-console
install-console: ## make install, and what checks the console and the alerts
	.ci/install console

.PHONY: install-clients
install-clients: ## make install, and the Python clients of Kafka, MQTT, STOMP and AMQP 1.0
	.ci/install clients

.PHONY: lint
lint: lint-console ## format, lints and types of Rust, shell, Python and JavaScript
	@command -v shellcheck $(CACHE)/python/bin/ruff | wc -l | grep -qx 2 || { echo "shellcheck or ruff is missing: run make install"; exit 2; }
	shellcheck --external-sources --source-path=SCRIPTDIR $(SHELL_SCRIPTS)
	$(CACHE)/python/bin/ruff check --no-cache $(PYTHON_SCRIPTS) docs/site docs/examples tests/api tests/authentication tests/clients tests/compat tests/console benches
	MYPYPATH=$(BENCH_PATH) $(CACHE)/python/bin/mypy --strict --ignore-missing-imports --disable-error-code import-untyped --no-incremental benches/measure
	cd tests/authentication && $(CACHE)/python/bin/mypy --strict --ignore-missing-imports --no-incremental .
	cd tests/api && $(CACHE)/python/bin/mypy --strict --disable-error-code import-untyped --no-incremental .
	cd tests/console && $(CACHE)/python/bin/mypy --strict --ignore-missing-imports --no-incremental .
	cd tests/clients && MYPYPATH=../compat $(CACHE)/python/bin/mypy --strict --ignore-missing-imports --no-incremental run harness cases
	cd tests/monitoring && MYPYPATH=../console $(CACHE)/python/bin/mypy --strict --ignore-missing-imports --no-incremental rabbitmq-dashboards
	cd tests/compat && $(CACHE)/python/bin/mypy --strict --ignore-missing-imports --no-incremental compare cases && $(CACHE)/python/bin/mypy --strict --ignore-missing-imports --no-incremental start-programs
	$(CACHE)/python/bin/mypy --strict --scripts-are-modules --no-incremental --disable-error-code import-untyped docs/site/hooks.py docs/site/words tests/manual/references tests/manual/tutorials tests/chart docs/site/reference tests/single-member tests/monitoring/argo-cd
	cd tests/lifecycle && $(CACHE)/python/bin/ruff check --no-cache . && MYPYPATH=../authentication $(CACHE)/python/bin/mypy --strict --ignore-missing-imports --no-incremental run *.py
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings

.PHONY: lint-console
lint-console: ## format, lints and types of the console's JavaScript
	@test -d $(CONSOLE_CHECKS) || { echo "what checks JavaScript is missing: run make install-console"; exit 2; }
	$(CONSOLE_CHECKS)/.bin/biome check --config-path=tests/console broker/program/management/console
	$(CONSOLE_CHECKS)/.bin/tsc -p tests/console

.PHONY: quick
quick: ## after an edit: the format, and the tests of single crates, without processes, simulator or mock API
	cargo fmt --all --check
	cargo test --locked --workspace --quiet --lib --bin kubectl-holdfast --test it --test golden --test crds

.PHONY: check
check: lint ## format, lints, and every test that needs no process and no cluster
	cargo test --locked --workspace --exclude holdfast-node

# The simulator and the linters run, and the programs of the local cluster are built, beside the stages that mostly wait.
# Clippy holds Cargo's lock, so no stage after it may compile.
.PHONY: test
test: ## what CI runs
	@echo "make test takes 45 to 90 minutes on two cores the first time."
	@tests/stages install-console install-clients compile "cluster-programs&" "sim SEEDS=10&" "test-rust CASE=main" test-chart test-compat \
	  test-clients "test-promises CASE=main" "test-console CASE=main" "test-authentication CASE=test_tokens.Logins" cluster-images "lint&" "e2e-again STRIKES=3 CASE=main"

.PHONY: test-all
test-all: ## make test, and the parts that CI leaves out; each can be run by itself
	@echo "make test-all takes several hours on two cores."
	@tests/stages test "test-rust CASE=others" test-api "test-promises CASE=survival" test-console docs test-tutorials test-dashboards test-authentication test-logins \
	  test-csi test-image test-store "test-fleet CLUSTERS=100" test-limits test-links test-kafka test-dialects test-amqp1 \
	  "e2e CASE=others" test-release sim-all mutants

.PHONY: compile
compile:
	cargo build --locked --workspace --bins --tests

.PHONY: test-rust
test-rust: ## the tests in Rust: all, or CASE=part-of-a-name; CASE=main are those of make test, CASE=others the rest
	cargo test --locked --workspace --no-fail-fast --tests -- $(or $(TESTS_$(CASE)),$(CASE))

.PHONY: test-processes
test-processes: ## real broker processes: kills, bad input, lost and locked data directories
	cargo test --locked --workspace --test processes

.PHONY: test-compat
test-compat: ## the answers of three members against those that RabbitMQ gave in the last `make compat-rabbitmq`
	$(COMPILE) --bin holdfast-broker
	$(CACHE)/python/bin/python tests/compat/compare --broker $(BIN)/holdfast-broker --members 3 --recorded

.PHONY: test-console
test-console: ## the console in a real browser: all, or CASE=test_console.Queues; PICTURES=folder keeps what it looks like
	$(COMPILE) --bin holdfast-broker
	cd tests/console && HOLDFAST_BROKER=$(CURDIR)/$(BIN)/holdfast-broker HOLDFAST_AXE=$(CONSOLE_CHECKS)/axe-core/axe.min.js HOLDFAST_PICTURES=$(abspath $(PICTURES)) $(CACHE)/python/bin/python -m unittest -v $(CASE:main=$(MAIN_PAGES))

# `make test` runs `test-compat` instead, because this target installs RabbitMQ on first use, which takes minutes.
.PHONY: compat-rabbitmq
compat-rabbitmq: ## small cases against RabbitMQ and Holdfast, whose answers must be the same: all, or CASES="ttl queues/name-*"; KEEP=1 keeps RabbitMQ running for the next time; BROKER=program, FLAGS=--help
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	$(CACHE)/python/bin/python tests/compat/compare --broker $(or $(BROKER),$(BIN)/holdfast-broker) $(if $(KEEP),--keep) $(FLAGS) $(CASES)

.PHONY: compat
compat: ## first programs with Celery, NestJS and others against three members: all, or PROGRAM="celery nestjs"; FLAGS=--kill-leader ends a member meanwhile; BROKER=program
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	$(CACHE)/python/bin/python tests/compat/start-programs --broker $(or $(BROKER),$(BIN)/holdfast-broker) $(FLAGS) $(PROGRAM)

.PHONY: test-fleet
test-fleet: ## the operator's memory and health checks with 500 clusters and 5,000 nodes, in the mock API; CLUSTERS=100 for fewer of both
	cargo test --locked --workspace --test mock_api -- --ignored --nocapture hundreds_of_clusters

.PHONY: test-clients
test-clients: install-clients ## the cases of test-kafka, test-dialects, test-amqp1 and test-links that need only Python clients, or CASE="stomp mqtt.moves"; BROKER=program
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	$(RUN_CLIENTS) --rabbitmq 4.2 $(or $(CASE),$(MAIN_CLIENTS))

.PHONY: test-limits
test-limits: install-clients ## clients far beyond each limit, on a member with 256 MiB (as root): all, or CASE=kafka; BROKER=program
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	$(RUN_CLIENTS) --in limits $(CASE)

.PHONY: test-promises
test-promises: install-clients ## the tables of guards and survival: all, or CASE="guards.Write survival.Move.test_MqttSession"; BROKER=program
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	$(RUN_CLIENTS) --in promises $(patsubst main,$(MAIN_PROMISES),$(CASE))

.PHONY: test-dialects
test-dialects: ## real STOMP and MQTT clients, a browser, Spring and HAProxy: all, or CASE="mqtt_cases transports"; BROKER=program
	.ci/install dialects
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	$(RUN_CLIENTS) --in stomp --in mqtt --in mixed $(CASE)

.PHONY: test-links
test-links: ## shovels, federation and migration with real RabbitMQ at the other end: all, or CASE="shovels migration.Moving"; RABBITMQ=3.13 or 4.2; KEEP=1 keeps RabbitMQ running for the next time; BROKER=program, FLAGS=--help
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	$(RUN_CLIENTS) --in links $(RABBITMQ:%=--rabbitmq %) $(if $(KEEP),--keep) $(FLAGS) $(CASE)

.PHONY: kafka-client
kafka-client:
	tests/clients/install python

.PHONY: team-clients
team-clients:
	command -v kcat >/dev/null || .ci/install kafka
	command -v mosquitto_pub >/dev/null || .ci/install clients

# The case `exposure` names the same version.
.PHONY: gateway-crds
gateway-crds:
	go mod download sigs.k8s.io/gateway-api@v1.6.0

.PHONY: test-kafka
test-kafka: ## real Kafka clients and tools: all, or CASE="librdkafka jvm"; BROKER=program
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	tests/clients/install kafka
	$(RUN_CLIENTS) --in kafka $(CASE)

.PHONY: test-logins
test-logins: install-clients ## SCRAM with four clients, and logins compared with RabbitMQ and Mosquitto: all, or CASE="scram rabbitmq"; BROKER=program
	.ci/install dialects
	tests/clients/install kafka
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	$(RUN_CLIENTS) --in logins $(CASE)

.PHONY: test-amqp1
test-amqp1: ## real AMQP 1.0 and JMS clients (needs Java 17, Maven, Go and Node): all, or CASE="libraries failover"; BROKER=program
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	tests/clients/install amqp1
	$(RUN_CLIENTS) --in amqp1 $(CASE)

.PHONY: test-lifecycle
test-lifecycle: ## an upgrade, kills, a rolling restart and a switchover with clients of all protocols, after `make previous PREVIOUS=720532a3`; BROKER=program
	@test -x $(OTHER)/holdfast-broker || { echo "$(OTHER)/holdfast-broker is missing: run make previous PREVIOUS=720532a3"; exit 2; }
	.ci/install dialects
	tests/authentication/install provider
	$(CACHE)/python/bin/python -m pip install --quiet --disable-pip-version-check --upgrade --target $(CACHE)/lifecycle --requirement tests/lifecycle/requirements.txt
	$(if $(BROKER),,$(COMPILE) --bin holdfast-broker)
	cargo build --locked -p holdfast-ledger
	HOLDFAST_BROKER=$(abspath $(or $(BROKER),$(BIN)/holdfast-broker)) HOLDFAST_PREVIOUS=$(abspath $(OTHER))/holdfast-broker HOLDFAST_LEDGER=$(BIN_dev)/holdfast-ledger \
	  PYTHONPATH=tests/authentication:$(CACHE)/lifecycle $(CACHE)/python/bin/python tests/lifecycle/run

.PHONY: test-chart
test-chart: ## helm lint, charts/install.yaml against what the chart renders, the chart's options and alerts, the check for Argo CD, and docs/reference.md
	tests/cluster/build helm
	$(CACHE)/bin/helm lint charts/holdfast --strict
	HOLDFAST_REQUIRE_HELM=1 cargo test --locked --workspace --test crds
	tests/monitoring/check
	tests/monitoring/argo-cd
	$(CACHE)/python/bin/python tests/chart $(CACHE)/bin/helm
	$(CACHE)/python/bin/python docs/site/reference

.PHONY: test-api
test-api: ## the CRDs' rules and sizes, several namespaces and late CRDs, in a real API server; API_SERVER=program for another version
	$(COMPILE) --bin holdfast-operator --bin kubectl-holdfast
	tests/cluster/build etcd kubernetes helm
	cd tests/api && HOLDFAST_OPERATOR=$(CURDIR)/$(BIN)/holdfast-operator HOLDFAST_PLUGIN=$(CURDIR)/$(BIN)/kubectl-holdfast \
	  $(CACHE)/python/bin/python -B -m unittest -v $(CASE)

.PHONY: test-olm
test-olm: ## the OLM bundle against the Operator Framework's validators
	tests/cluster/build helm olm
	rm -rf target/olm-bundle
	release/olm-bundle $(CACHE)/bin/helm charts/holdfast target/olm-bundle
	$(CACHE)/bin/olm target/olm-bundle

.PHONY: docs
docs: ## the manual as a site in target/site; fails on a broken link or anchor, also in code and alerts
	tests/manual/references
	test -x $(CACHE)/docs/bin/pip || python3 -m venv $(CACHE)/docs
	$(CACHE)/docs/bin/pip install --quiet --disable-pip-version-check --requirement docs/site/requirements.txt
	$(CACHE)/docs/bin/mkdocs build --config-file docs/site/mkdocs.yml
	docs/site/words

.PHONY: test-tutorials
test-tutorials: ## the commands of the tutorials that need no Kubernetes, and their output; BROKER=program
	$(if $(BROKER),,cargo build --locked --profile try -p holdfast-node)
	$(CACHE)/python/bin/python tests/manual/tutorials $(or $(BROKER),target/try/holdfast-broker)
	tests/quick-start $(or $(BROKER),target/try/holdfast-broker) 9400

.PHONY: test-authentication
test-authentication: ## tokens, single sign-on and LDAP with real OpenID providers, a browser, slapd and Samba (as root): all, or CASE=test_ldap
	$(COMPILE) --bin holdfast-broker
	tests/authentication/install provider $(if $(filter test_ldap% all,$(or $(CASE),all)),slapd) $(if $(filter test_service% all,$(or $(CASE),all)),java go)
	tests/authentication/install $(if $(filter test_active% all,$(or $(CASE),all)),samba) $(if $(filter test_keycloak% all,$(or $(CASE),all)),keycloak)
	cd tests/authentication && HOLDFAST_BROKER=$(CURDIR)/$(BIN)/holdfast-broker $(CACHE)/python/bin/python -m unittest -v $(CASE)

.PHONY: token-example
token-example:
	tests/authentication/install go

.PHONY: test-dashboards
test-dashboards: ## the queries of RabbitMQ's Grafana dashboards against a Prometheus that scrapes three members
	$(COMPILE) --bin holdfast-broker
	PYTHONPATH=tests/console $(CACHE)/python/bin/python tests/monitoring/rabbitmq-dashboards --broker $(BIN)/holdfast-broker

.PHONY: test-csi
test-csi: programs ## the test storage's driver against csi-sanity (as root)
	tests/csi/sanity $(BIN)/holdfast-csi

.PHONY: minio gitops
minio gitops:
	tests/cluster/build $@

.PHONY: test-store
test-store: minio ## what an archive needs of object storage, against MinIO and Azurite
	tests/real-store cargo test --locked --workspace --test store -- --ignored a_real_server_keeps_the_contract
	tests/azurite-store cargo test --locked --workspace --test store -- --ignored a_real_server_keeps_the_contract

.PHONY: test-image
test-image: shell-image ## the broker's image without arguments, under a containerd of its own (as root)
	$(CACHE)/python/bin/python tests/single-member $(IMAGES)/broker.tar
	$(CACHE)/python/bin/python tests/single-member $(IMAGES)/broker-shell.tar

.PHONY: sim
sim: ## the simulator: SEEDS=n seeds, or one with SEED=x, or one made smaller with MINIMIZE=x; PROFILE=small, mixed, clients, rot, storm, replicas, membership, growth, volumes, halves, diverged, copies, quotas, backups, archive, shovels, streams, kafka, transactions, dialects, amqp1, overload, slow or policies, or FAULT=n of the fault list; AT_LEAST=n seeds a minute, or it fails
	$(COMPILE) --bin holdfast-sim
	$(BIN)/holdfast-sim --seeds $(SEEDS) $(if $(AT_LEAST),--at-least-per-minute $(AT_LEAST)) $(if $(SEED),--seed $(SEED)) $(if $(MINIMIZE),--minimize $(MINIMIZE)) $(if $(PROFILE),--profile $(PROFILE)) $(if $(FAULT),--fault $(FAULT))

.PHONY: sim-faults
sim-faults: ## every fault of the list that can be simulated, SEEDS=n runs each
	$(COMPILE) --bin holdfast-sim
	$(BIN)/holdfast-sim --faults --seeds $(SEEDS)

.PHONY: sim-all
sim-all: ## the simulator's runs of make test-all, in an optimised build
	@BUILD=$(BUILD) tests/stages sim "sim-faults SEEDS=4" $(patsubst %,"sim PROFILE=%",dialects amqp1 shovels streams kafka transactions) \
	  $(patsubst %,"sim PROFILE=% SEEDS=20",diverged copies quotas volumes overload) "sim PROFILE=slow SEEDS=120"

sim-all mutants: BUILD = sim

.PHONY: mutants
mutants: ## the simulator's test of itself: within how many seeds each planted bug is found, 200 at most
	$(COMPILE) --features holdfast-sim/mutants --bin holdfast-sim
	$(BIN)/holdfast-sim --mutants --seeds 200
	$(subst cargo build,cargo test,$(COMPILE)) --features holdfast-sim/mutants --test mutants -- --include-ignored --skip every_planted_bug

.PHONY: programs
programs:
	@test -e $(BIN)/holdfast-broker || echo "Compiling the programs: 5 to 15 minutes on two cores the first time."
	$(COMPILE) $(PROGRAMS:%=--bin %)

build image plugin release test-release: BUILD = release

.PHONY: build
build: programs ## the release programs, the end-to-end tests and the test storage's driver

.PHONY: image
image: shell-image ## the broker's and the operator's images, in target/images; TAG=… names them

# Without arguments, the broker's image is a single member. The operator's pods give their own command, and would
# inherit variables, so the image sets none. Its volume is where members mount theirs.
BROKER_IMAGE := --cmd single --volume /var/lib/holdfast --folder /var/lib/rabbitmq $(addprefix --expose ,5672 15672 15692) \
  $(addprefix --link ,$(TOOLS)) $(addprefix --health-check ,rabbitmq-diagnostics check_running)

# The tag changes with the program. Otherwise a running cluster would keep the image of an earlier build.
.PHONY: images
images: programs
	mkdir -p $(IMAGES)
	for name in broker operator; do \
	  tag="$(or $(TAG),dev-$$(sha256sum $(BIN)/holdfast-$$name | cut -c1-12))"; \
	  release/image $(BIN)/holdfast-$$name -o $(IMAGES)/$$name.tar -t $(IMAGE_PREFIX)/$$name:$$tag --version $(VERSION) \
	    $$(test $$name = operator || echo $(BROKER_IMAGE)); \
	  echo $(IMAGE_PREFIX)/$$name:$$tag >$(IMAGES)/$$name.name; \
	done

.PHONY: shell-image
shell-image: images
	echo "$$(cat $(IMAGES)/broker.name)-shell" >$(IMAGES)/broker-shell.name
	release/image $(BIN)/holdfast-broker -o $(IMAGES)/broker-shell.tar -t "$$(cat $(IMAGES)/broker-shell.name)" --version $(VERSION) \
	  $(BROKER_IMAGE) --shell

.PHONY: plugin
plugin: ## kubectl holdfast for this machine, as an archive in target/dist
	$(COMPILE) --bin kubectl-holdfast
	release/archive $(VERSION) $(BIN)/kubectl-holdfast target/dist kubectl_complete-holdfast

.PHONY: macos
macos: ## compile and link the broker and the plugin for macOS on arm64, on Linux (needs micromamba); FLAGS=-j1 goes to Cargo
	release/macos-build $(FLAGS)

.PHONY: release
release: ## images, chart, manifest, OLM bundle, programs, kubectl plugin and checksums in target/dist, for REGISTRY=registry.example/holdfast
	@grep -qxE '[a-z0-9][a-z0-9.-]*(:[0-9]+)?(/[a-z0-9][a-z0-9._-]*)*/?' <<<"$$REGISTRY" || { echo "make release needs the place that you will push the images to, in lower case and without https://, such as REGISTRY=registry.example/holdfast"; exit 2; }
	@command -v busybox >/dev/null || { echo "the image with a shell needs BusyBox: install the package busybox"; exit 2; }
	$(MAKE) shell-image BUILD=$(BUILD) PROGRAMS="holdfast-broker holdfast-operator kubectl-holdfast" IMAGES=target/dist/images IMAGE_PREFIX=$(REGISTRY:/=) TAG=$(VERSION)
	release/assemble $(VERSION) $(BIN) target/dist/images $(RELEASE) $(TOOLS)
release: export REGISTRY := $(REGISTRY)

.PHONY: version
version:
	@echo $(VERSION)

.PHONY: release-assets
release-assets: ## archives, chart, manifest, SBOM and checksums in target/dist/assets, from the FOLDERS=… of make release, one for each architecture
	release/assets $(VERSION) target/dist/assets $(or $(FOLDERS),$(RELEASE))

.PHONY: publish
publish: ## push the images and the chart of these FOLDERS=… to the registry that they were made for; PLAIN_HTTP=1 without TLS
	release/publish $(VERSION) $(or $(FOLDERS),$(RELEASE))

.PHONY: test-release
test-release: test-olm ## make a release, and install from its folder with Helm and with kubectl (as root)
	$(MAKE) release BUILD=$(BUILD) REGISTRY=registry.example/holdfast
	tests/release $(RELEASE) $(VERSION) registry.example/holdfast

.PHONY: crds
crds: ## write crds/, charts/install.yaml and docs/reference.md anew from the Rust types, the chart and the version
	sed -i -E 's/^(version|appVersion): .*/\1: $(VERSION)/' charts/holdfast/Chart.yaml
	cargo test --locked --workspace --test crds --no-run
	target/debug/holdfast-operator crds --topology --output crds --chart charts/holdfast
	HOLDFAST_REGENERATE=1 cargo test --locked --workspace --test crds the_plain_manifest_matches
	cargo test --locked --workspace --test crds
	$(CACHE)/python/bin/python docs/site/reference --write

.PHONY: cluster-programs
cluster-programs:
	tests/cluster/build etcd kubernetes coredns crds pause storage

.PHONY: cluster-up
cluster-up: programs ## start the local three-zone Kubernetes
	tests/cluster/build helm
	HOLDFAST_CSI_DRIVER=$(CURDIR)/$(BIN)/holdfast-csi $(CLUSTER_TOOL) up $(UP_FLAGS)

.PHONY: cluster-down
cluster-down: ## end it and remove everything it left
	$(CLUSTER_TOOL) down

.PHONY: cluster-images
cluster-images: cluster-up images
	$(CLUSTER_TOOL) load-image $(IMAGES)/broker.tar
	$(CLUSTER_TOOL) load-image $(IMAGES)/operator.tar

# Brokers that misbehave, for the case `canary`. The preloaded library needs a test build, which is linked dynamically.
.PHONY: bad-images
bad-images: cluster-images
	for fault in mute crashing; do \
	  cc -shared -fPIC -O2 -Wall -DBAD_$$fault -o $(IMAGES)/bad.so tests/cluster/bad_broker.c; \
	  release/image $(BIN_dev)/holdfast-broker -o $(IMAGES)/bad.tar -t "$$(cat $(IMAGES)/broker.name)-$$fault" \
	    --file $(IMAGES)/bad.so=/usr/local/bad.so --env LD_PRELOAD=/usr/local/bad.so; \
	  $(CLUSTER_TOOL) load-image $(IMAGES)/bad.tar; \
	done

CASES_main = $(MAIN_CASES)
CASES_others = $$($(E2E) list | grep -v 'only by name' | cut -d' ' -f1 | grep -vx $(MAIN_CASES:%=-e %))
CHOSEN_CASES = $(or $(CASES_$(CASE)),$(CASE))
RUN_CASES = $(CLUSTER_TOOL) exec -- $(E2E) $(E2E_IMAGES) cases --strikes $(STRIKES) $(CHOSEN_CASES)

.PHONY: e2e-names
e2e-names:
	$(COMPILE) --bin holdfast-e2e
	$(E2E) list $(CHOSEN_CASES) >/dev/null

.PHONY: e2e
e2e: e2e-names $(if $(filter $(S3_CASES) others,$(or $(CASE),others)),minio) $(if $(filter flux argo-cd others,$(or $(CASE),others)),gitops) $(if $(filter service-accounts others,$(or $(CASE),others)),token-example) $(if $(filter kafka others,$(or $(CASE),others)),kafka-client) $(if $(filter new-team others,$(or $(CASE),others)),team-clients) $(if $(filter exposure others,$(or $(CASE),others)),gateway-crds) cluster-images $(if $(filter canary others,$(or $(CASE),others)),bad-images) ## the end-to-end cases on the local cluster: all, or CASE=name; CASE=main are those of make test, CASE=others the rest
	$(RUN_CASES)

.PHONY: e2e-again
e2e-again: ## make e2e with the cluster and the images that are there, without compiling
	$(RUN_CASES)

.PHONY: e2e-upgrade
e2e-upgrade: cluster-images ## an operator that `make previous` built is upgraded to the present one, with late CRDs, and rolled back: no pod restarts
	for name in broker operator; do \
	  release/image $(OTHER)/holdfast-$$name -o $(IMAGES)/previous-$$name.tar -t holdfast/$$name:previous; \
	  $(CLUSTER_TOOL) load-image $(IMAGES)/previous-$$name.tar; \
	done
	$(CLUSTER_TOOL) exec -- $(E2E) $(E2E_IMAGES) cases --previous-chart $(OTHER)/chart \
	  --previous-operator-image holdfast/operator:previous --previous-broker-image holdfast/broker:previous operator-upgrade

.PHONY: demo
ifeq ($(CLUSTER),existing)
demo: ## kill two leaders under load on a local Kubernetes, and count lost messages (CLUSTER=existing IMAGE=… OPERATOR_IMAGE=… for yours)
	@test -n "$(IMAGE)" -a -n "$(OPERATOR_IMAGE)" || { echo "CLUSTER=existing needs IMAGE= and OPERATOR_IMAGE=, a broker and an operator image that your cluster can pull (make image builds both)"; exit 2; }
	$(COMPILE) --bin holdfast-e2e
	$(E2E) --broker-image "$(IMAGE)" --operator-image "$(OPERATOR_IMAGE)" demo --existing
else ifneq ($(CLUSTER),)
demo:
	@echo "CLUSTER=$(CLUSTER) is not known: CLUSTER=existing is the cluster that kubectl talks to; without CLUSTER the demo starts one here"; exit 2
else
# The demo takes no backup, so programs that only backups need are not built.
demo: PROGRAMS := holdfast-broker holdfast-operator holdfast-e2e
demo: UP_FLAGS := --without-csi
demo: install cluster-images
	$(CLUSTER_TOOL) exec -- $(E2E) $(E2E_IMAGES) demo
endif

# The other commit has its own target directory, so that neither build invalidates the other.
.PHONY: previous
previous: ## the programs of another commit, for drill 28-builds and for e2e-upgrade: the last commit, or PREVIOUS=…
	git worktree remove --force $(OTHER)/source 2>/dev/null || git worktree prune
	git worktree add --force --detach $(OTHER)/source $(PREVIOUS)
	CARGO_TARGET_DIR=$(abspath $(OTHER))/build $(MAKE) -C $(OTHER)/source programs BUILD=$(BUILD) PROGRAMS="holdfast-broker holdfast-operator"
	cp $(BIN:target/%=$(OTHER)/build/%)/holdfast-{broker,operator} $(OTHER)
	rm -rf $(OTHER)/chart && cp -r $(OTHER)/source/charts/holdfast $(OTHER)/chart
	git worktree remove --force $(OTHER)/source

.PHONY: drill
drill: ## the fault list against real processes (as root): all, or FAULT=n, RUNS=k times each; FAULT=list lists them; MESSAGES=n in the long queue of `restart` and `restart-long`
	$(COMPILE) --bin holdfast-broker --bin holdfast-drill
	$(if $(filter 24,$(or $(FAULT),24)),$(COMPILE_dev) --bin holdfast-broker)
	$(BIN)/holdfast-drill --broker $(BIN)/holdfast-broker $$(test ! -x $(OTHER)/holdfast-broker || echo --previous $(OTHER)/holdfast-broker) \
	  --dynamic target/debug/holdfast-broker --runs $(RUNS) $(if $(MESSAGES),--messages $(MESSAGES)) $(if $(filter list,$(FAULT)),--list,$(FAULT))

SOAK_PATH := tests/lifecycle:tests/authentication:benches/modules

.PHONY: soak
soak: BUILD = release
soak: ## three members on small volumes under load and faults for MINUTES=60 (as root); BROKER=program LEDGER=program; REPORT=folder judges a run again
	tests/clients/install python proton
	$(if $(BROKER)$(REPORT),,$(COMPILE) --bin holdfast-broker)
	$(if $(LEDGER),,cargo build --locked -p holdfast-ledger)
	HOLDFAST_BROKER=$(abspath $(or $(BROKER),$(BIN)/holdfast-broker)) HOLDFAST_LEDGER=$(abspath $(or $(LEDGER),$(BIN_dev)/holdfast-ledger)) \
	  PYTHONPATH=$(SOAK_PATH):$(CACHE)/clients/python:$(CACHE)/amqp1/python \
	  $(CACHE)/python/bin/python tests/soak/run $(MINUTES:%=--minutes %) $(REPORT:%=--report %)

# `make bench-SUITE PARTS=PART` is an alias of `make bench PARTS=SUITE.PART`.
BENCH_ALIASES := $(addprefix bench-,peers streams kafka queues scale features archive links slow restart memory)
BENCH_PATH := benches:benches/modules:tests/clients:tests/compat
BENCH_PARTS = $(or $(PARTS),load)
$(BENCH_ALIASES): BENCH_PARTS = $(or $(addprefix $(@:bench-%=%).,$(PARTS)),$(@:bench-%=%))
SUITES = $(basename $(BENCH_PARTS))
EXAMPLE_load := load
EXAMPLE_queues := many_queues
EXAMPLE_restart := restart
EXAMPLE_memory := queue_memory
BENCH_EXAMPLES = $(sort $(foreach suite,$(SUITES),$(EXAMPLE_$(suite))))
BENCH_BROKER = $(if $(filter-out restart memory,$(SUITES)),$(or $(BROKER),$(BIN)/holdfast-broker))
MEASURE = PYTHONPATH=$(BENCH_PATH) $(CACHE)/python/bin/python benches/measure $(BENCH_PARTS) \
  $(if $(PEERS),--peers "$(PEERS)") $(ROUNDS:%=--rounds %) $(BESIDE:%=--other %) $(STORE:%=--store %) \
  $(if $(filter features,$(SUITES)),$(addprefix --previous ,$(wildcard $(OTHER)/holdfast-broker))) $(FLAGS)

.PHONY: bench $(BENCH_ALIASES)
bench $(BENCH_ALIASES): BUILD = release
bench: ## benchmarks: PARTS="streams peers.one"; FLAGS=--help lists all parts and options; BROKER=program
bench $(BENCH_ALIASES):
	@$(MEASURE) --check
ifeq ($(filter -h --help --check,$(FLAGS)),)
	$(if $(filter archive,$(SUITES)),$(if $(filter directory,$(STORE)),,tests/cluster/build minio))
	$(if $(BROKER),,$(if $(BENCH_BROKER),$(COMPILE) --bin holdfast-broker))
	$(if $(BENCH_EXAMPLES),$(COMPILE) $(BENCH_EXAMPLES:%=--example %))
	$(MEASURE) $(BENCH_BROKER:%=--broker %) --examples $(BIN)/examples
endif
