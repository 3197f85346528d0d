package problems_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store/labelspec"
)

func TestFind_AnnouncesCertificatesInUse(t *testing.T) {
	// Times are days from now, and used is 0 for never.
	type cert struct {
		user, role         string
		issued, used, ends int
	}
	ci := cert{user: "ci", role: "operator", issued: -80, used: -3, ends: 10}
	idleAdmin := cert{user: "ann", role: "admin", issued: -340, ends: 25}
	for name, tt := range map[string]struct {
		certs []cert
		want  string
	}{
		"in use":               {[]cert{ci}, "user ci (operator) expires on"},
		"short and new":        {[]cert{{issued: -2, used: -1, ends: 5}}, ""},
		"never used":           {[]cert{{issued: -80, ends: 10}}, ""},
		"long unused":          {[]cert{{issued: -355, used: -200, ends: 10}}, ""},
		"just ended":           {[]cert{{issued: -91, used: -2, ends: -1}}, "expired on"},
		"long ended":           {[]cert{{issued: -12, used: -6, ends: -5}}, ""},
		"replaced":             {[]cert{ci, {user: "ci", role: "operator", issued: -2, ends: 88}}, ""},
		"next not handed over": {[]cert{ci, {user: "ci", role: "operator", issued: -9, ends: 81}}, "user ci"},
		"next handed over":     {[]cert{ci, {user: "ci", role: "operator", issued: -9, used: -1, ends: 81}}, ""},
		"last admin":           {[]cert{idleAdmin, {user: "bob", role: "viewer", issued: -1, ends: 300}}, "user ann"},
		"not the last admin":   {[]cert{idleAdmin, {user: "bob", role: "admin", issued: -1, ends: 300}}, ""},
	} {
		f := well()
		for _, c := range tt.certs {
			at := func(days int) time.Time { return f.Now.AddDate(0, 0, days) }
			u := api.UserCertificate{User: c.user, Role: c.role, Issued: at(c.issued), Expires: at(c.ends)}
			if c.used != 0 {
				u.LastUse = at(c.used)
			}
			f.Users = append(f.Users, u)
		}
		if got := sentences(f); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func sentences(f problems.Facts) string {
	var all []string
	for _, p := range problems.Find(f) {
		all = append(all, p.What, p.Hint)
	}
	return strings.Join(all, "\n")
}

func TestFind_AuditLogIsLargeForItsDisk(t *testing.T) {
	f := well()
	f.Machine.AuditSize = 600 << 20
	for size, isLarge := range map[uint64]bool{10 * gb: true, 100 * gb: false} {
		f.Machine.Disks = []problems.Disk{{Main: true, Size: size, Free: 9 * size / 10}}
		if got := sentences(f); strings.Contains(got, "skep audit trim --keep") != isLarge {
			t.Errorf("on %d bytes: got %q", size, got)
		}
	}
}

func TestFind_NodeInMaintenanceIsNotToBeRemoved(t *testing.T) {
	f, n := well(), swarm.Node{ID: "w", Status: swarm.NodeStatus{State: "down"}}
	n.Spec.Labels = map[string]string{labelspec.Maintenance: "active"}
	f.Nodes = append(f.Nodes, n)
	if got := sentences(f); strings.Contains(got, "node rm") || !strings.Contains(got, "in maintenance") {
		t.Errorf("got %q", got)
	}
}
