# The front door. Every target is one script or one go command.
VERSION ?= 1.3.0
COMMIT ?= $(shell git describe --always --dirty --exclude='*' 2>/dev/null || echo unknown)
export VERSION COMMIT UPDATE_KEY ARCH PREFIX DESTDIR FULL SHORT WITH KERNEL
# With one set of flags all targets share what is compiled. The programs are linked without DWARF anyway.
export GOFLAGS += -trimpath -gcflags=all=-dwarf=false
# The command line spends its time waiting for nodes, so inlining there only makes the binary larger.
NOT_INLINED = skep/admin/cli github.com/docker/cli/cli/command go.opentelemetry.io/otel/sdk github.com/gogo/protobuf github.com/russross/blackfriday
GOFLAGS += $(foreach p,$(NOT_INLINED),'-gcflags=$(p)/...=-l -dwarf=false')

.PHONY: help ci nightly build clients image packages install demo check test test-full test-plain test-nodes test-race test-image test-clients test-volumes test-sites test-setup test-migrate test-projects test-upgrades test-declarative test-tools walk walk-sim rotations compare soak chaos bench reference lint fuzz

build: ## bin/skep, static, with the program that containers start from in it
	@packaging/scripts/build

help: ## this list
	@echo 'While you work, run make check. Before you commit, make test. Before you merge, make ci.'
	@echo
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-17s %s\n", $$1, $$2 }' Makefile

ci: ## all that CI runs, in about an hour
	.ci/run

nightly: ## all that CI leaves out, with fresh seeds, in many hours; PARTS selects some targets
	.ci/nightly

clients: ## the command line for macOS and Windows in bin/clients
	packaging/scripts/clients
	packaging/scripts/notices bin/clients/skep-*64

packages: build ## .deb, .rpm and .tar.gz in bin
	packaging/host/packages

install: $(if $(shell command -v go),build) ## skep and its service below PREFIX (/usr/local) and DESTDIR
	packaging/host/install

image: build ## the OS image, to flash, to boot over the network or from a CD; KERNEL=newest takes Debian's newest kernel
	packaging/scripts/image "$(VERSION)"

.PHONY: release
release: ## all that is published, signed with KEY=FILE, in bin/release
	packaging/scripts/release

# It comes before build, so that nobody waits for the compiler to learn that root is needed.
.PHONY: privileges
privileges:
	@packaging/scripts/privileges

demo: ## three managers and a site: a node failure, an unlock, a new CA; Ctrl-C cleans up
	@packaging/scripts/privileges --sudo
	@command -v curl >/dev/null || packaging/scripts/need curl
	@packaging/scripts/build
	@packaging/scripts/demo

test: ## the quick tests, for any user; with root's privileges also real nodes; PACKAGES (all) selects some
	@.ci/quick test

check: ## the inner loop: the quick tests of every package that a change affects, without real nodes
	@.ci/quick check

test-full: privileges build ## the tests of all packages in their long forms, and with other programs, which it installs
	.ci/test

test-plain: ## go build, go vet and go test, without the flags of this file
	.ci/test-plain

test-nodes: privileges build ## the tests in other kernels, and all tests of real nodes in appliance/e2e/swarmtest
	.ci/test nodes

test-race: ## all packages, and real nodes in some scripts, under the race detector
	.ci/test-race

test-image: build ## nodes, the OS image and the packages on emulated machines; FULL=1 for the long form
	.ci/test-image

test-clients: ## the command line for macOS and Windows is vetted, and runs under Wine
	.ci/test-clients

test-volumes: build ## backups against a real S3 server, restic and sshd; PostgreSQL and interrupted moves on real nodes
	.ci/test-volumes

test-sites: build ## HTTPS on real nodes through renewals and faults; the five pages of the guide
	.ci/test-sites

test-setup: build ## skep node add, on Debian servers with systemd and sshd; RELEASE=bin/release installs from there
	.ci/test-setup

test-migrate: build ## a swarm of Debian's dockerd moves to real nodes, back, and again
	.ci/test-migrate

test-projects: $(if $(SKEP_BINARY),,build) ## each Compose project in the folder PROJECTS is deployed, changed and drained on real nodes
	.ci/test-projects

test-upgrades: build ## every release's stored state, and the last release's scripts and nodes
	.ci/test-upgrades

test-declarative: build ## Ansible and OpenTofu drive a real node: their second run must change nothing
	.ci/test-declarative

test-tools: build ## Compose, buildx, Prometheus and Traefik use real nodes; BUILDKIT=ARCHIVE adds a build in BuildKit's image
	.ci/test-tools

walk: $(if $(SKEP_BINARY),,build) ## a random operator and faults on real nodes: STEPS (300) for each SEED, or a SCRIPT
	.ci/walk

walk-sim: ## the same walk in simulated time: SEEDS (5000) short ones, or a SEED, or a SCRIPT; and every short sequence of deploys
	.ci/walk-sim

rotations: ## every rotation of keys and certificates against a fault at each step, in simulated time: SEEDS (10000), or a SEED
	go test -v -timeout 0 -tags "$$(cat packaging/scripts/tags)" ./appliance/membership/rotationtest -seed $(or $(SEED),1) -seeds $(or $(SEEDS),$(if $(SEED),1,10000))

compare: build ## the same containers, services and requests on a node and on Debian's dockerd
	.ci/compare

soak: build ## five nodes through 20,000 task changes: nothing may grow; and three through a year alone
	.ci/soak

chaos: build ## ROUNDS (20) of faults on real nodes, and a lock of ten minutes: status must be true
	.ci/chaos

bench: build ## the numbers, beside their peers
	.ci/bench

reference: ## writes the generated parts of the manual
	go test -tags "$$(cat packaging/scripts/tags)" ./admin/api/openapitest ./admin/cli ./admin/config ./admin/exporter ./admin/mounts ./admin/problems ./store/labelspec -run '^TestReference_IsCurrent$$' -update

# Unlike go tool, go run follows GOFLAGS, so it does not compile the standard library again.
lint: ## the linters of .golangci.yml, pinned; shellcheck, ESLint and tsc
	go run -modfile=.ci/tools.mod github.com/golangci/golangci-lint/v2/cmd/golangci-lint run --build-tags "$$(cat packaging/scripts/tags)"
	.ci/lint-scripts

.PHONY: vulnerabilities
vulnerabilities: ## known vulnerabilities in the Go code that Skep calls; it asks vuln.go.dev
	packaging/scripts/need libseccomp-dev pkg-config
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -tags "$$(cat packaging/scripts/tags)" . ./exec/reexec/runtime ./packaging/preinit

fuzz: ## every fuzz target for FUZZTIME (10s)
	.ci/fuzz
