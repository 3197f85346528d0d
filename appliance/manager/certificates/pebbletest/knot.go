package pebbletest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"skep/store/needs"
)

const knotd = "/usr/sbin/knotd"

// KnotKey is the key with which the zone of [Pebble.StartKnot] can be changed, as BIND writes keys.
const KnotKey = "key \"acme\" {\n\talgorithm hmac-sha256;\n\tsecret \"" + knotSecret + "\";\n};\n"

const knotSecret = "dGhlIHNlY3JldCBvZiBhIHRlc3QncyBuYW1lIHNlcnZlcg=="

const knotConfig = `
server:
  rundir: %[1]s
  listen: %[2]s@%[3]d
  udp-workers: 1
  tcp-workers: 1
  background-workers: 1
database:
  storage: %[1]s
key:
  - id: acme
    algorithm: hmac-sha256
    secret: %[4]s
acl:
  - id: acme
    key: acme
    action: update
    update-type: TXT
zone:
  - domain: %[5]s
    file: %[1]s/zone
    acl: acme
  - domain: team.%[5]s
    file: %[1]s/zone
`

// StartKnot starts the name server Knot, for tests of certificates that are validated by DNS. It listens at a port of
// Pebble's address, and serves zone, whose TXT records can be changed with [KnotKey]. records are further lines for
// the zone file. The subzone "team" stands for a delegated zone: it has the same records, but the key cannot change
// it.
func (p *Pebble) StartKnot(tb testing.TB, port uint16, zone, records string) {
	tb.Helper()
	if _, err := os.Stat(knotd); err != nil {
		needs.Extra(tb, "needs Debian's package knot: run make test-sites")
	}
	dir, err := os.MkdirTemp("", "knot") //nolint:usetesting // the path of its control socket must be short
	check(tb, err)
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	file := fmt.Sprintf("$TTL 60\n@ SOA ns ops 1 60 60 600 60\n@ NS ns\nns A %s\n%s\n", p.cfg.Address, records)
	check(tb, os.WriteFile(filepath.Join(dir, "zone"), []byte(file), 0o600))
	config := filepath.Join(dir, "knot.conf")
	check(tb, os.WriteFile(config, fmt.Appendf(nil, knotConfig, dir, p.cfg.Address, port, knotSecret, zone), 0o600))
	p.run(tb, "knotd", "-c", config)
	p.await(tb, p.at(port))
}
