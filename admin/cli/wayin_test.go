package cli

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

func TestWayInto_TakesNothingAway(t *testing.T) {
	section := func() adminSection {
		a, _, err := openAuthorities(filepath.Join(t.TempDir(), "a"), "a", time.Now())
		s, _ := newAdminSection(a, []string{"mgr.example.com:2376"})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	mine, other := section(), section()
	wayInto := func(text []byte) (wayIn, adminKeys, error) {
		var keys adminKeys
		if err := yaml.Unmarshal(text, &keys); err != nil {
			t.Fatal(err)
		}
		w, err := mine.wayInto(keys)
		return w, keys, err
	}
	for name, tt := range map[string]struct{ file, proof, at, stays string }{
		"no section":        {"hostname: a\n", mine.serverCert, "10.0.0.1:2376", mine.clientCA},
		"other authorities": {other.String(), other.serverCert, "10.0.0.1:2376", other.clientCA},
		"one address":       {strings.Replace(other.String(), "tcp://:2376", "tcp://10.9.9.9:443", 1), other.serverCert, "10.9.9.9:443", other.clientCA},
	} {
		w, _, err := wayInto([]byte(tt.file))
		patched, failed := config.Patch([]byte(tt.file), []byte(w.patch))
		if err != nil || failed != nil || w.proof != tt.proof || w.at("10.0.0.1") != tt.at {
			t.Fatalf("%s: got %+v, %v, %v", name, w, err, failed)
		}
		again, keys, err := wayInto(patched)
		if trusted := keys.Admin.TLS.ClientCA; err != nil || again.patch != "" || again.proof != tt.proof || !strings.Contains(trusted, mine.clientCA) || !strings.Contains(trusted, tt.stays) {
			t.Errorf("%s: the second time it gets %+v, %v", name, again, err)
		}
	}
	_, keys, _ := wayInto([]byte(other.String()))
	if w, err := mine.like(keys).wayInto(adminKeys{}); err != nil || w.proof != other.serverCert || !strings.Contains(w.patch, indented(other.clientCA+mine.clientCA)) {
		t.Errorf("a new node is unlike the others: %+v, %v", w, err)
	}
	if _, _, err := wayInto([]byte("admin: {tls: {client_ca: /etc/ca.pem}}")); err == nil {
		t.Error("a file that it cannot read is replaced")
	}
}
