package member

import (
	"strings"
	"testing"
	"time"

	"skep/admin/problems"
	"skep/appliance/nodecheck"
	"skep/pki"
	"skep/pki/identity"
)

// What a node keeps of its certificate is what the problem is found in, also when it
// has ended.
func TestCertificateOf(t *testing.T) {
	const day = 24 * time.Hour
	root, err := pki.NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		age  time.Duration
		want string // the beginning of a problem; empty if there is none
	}{
		{"new", 0, ""},
		{"due", 70 * day, ""}, // managers have until the 76th day
		{"forgotten", 80 * day, "no manager has renewed this node's certificate"},
		{"ended", 91 * day, "this node's certificate expired on "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := identity.State{Roots: root.PEM()}
			s.Certificate, s.Key, err = root.Enroll(pki.Node{ID: "n", Cluster: "c", Role: pki.Worker, Generation: 1}, time.Now().Add(-tt.age), 90*day)
			if err != nil {
				t.Fatal(err)
			}
			var found []string
			for _, p := range nodecheck.Certificate(problems.Facts{Now: time.Now()}, certificateOf(s)) {
				if strings.Contains(p.What, "certificate") {
					found = append(found, p.What)
				}
			}
			if got := strings.Join(found, "; "); !strings.HasPrefix(got, tt.want) || tt.want == "" && got != "" {
				t.Errorf("found %q, want %q", got, tt.want)
			}
		})
	}
	if certificateOf(identity.State{}) != nil {
		t.Error("a node without a certificate has one")
	}
}
