package swarmcheck

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestEndingCertificates_AnnouncesThoseInUse(t *testing.T) {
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
		f := problemstest.Well()
		var users []api.UserCertificate
		for _, c := range tt.certs {
			at := func(days int) time.Time { return f.Now.AddDate(0, 0, days) }
			u := api.UserCertificate{User: c.user, Role: c.role, Issued: at(c.issued), Expires: at(c.ends)}
			if c.used != 0 {
				u.LastUse = at(c.used)
			}
			users = append(users, u)
		}
		if got := strings.Join(problemstest.Said(problemstest.Finding(endingCertificates(f, users))), "\n"); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestLeftVolumes_SayHowToMoveBackOrGiveUp(t *testing.T) {
	const back = "skep service update --constraint-add node.hostname==n1 db"
	var left object.LeftVolume
	for name, tt := range map[string]struct {
		change func(f *problems.Facts)
		hint   string
	}{
		"moved":   {func(*problems.Facts) {}, back},
		"drained": {func(f *problems.Facts) { f.Nodes[0].Spec.Availability = "drain" }, "skep node update --availability active n1 && " + back},
		"excluded": {func(f *problems.Facts) {
			f.Services[0].Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname == n2", "node.id!=c"}}
		}, "skep node update --label-add skep.left-behind.db.1=old n1"},
		"returned": {func(*problems.Facts) { left.Before = "first" }, "skep node update --label-add skep.left-behind.db.1=old n1"},
		"returned to a copy that was given up": {func(f *problems.Facts) {
			left.Before, f.Nodes[1].Spec.Labels = "first", map[string]string{"skep.left-behind.db.1": "first"}
		}, back},
		"same host name": {func(f *problems.Facts) { f.Nodes[1].Description.Hostname = "n1" }, "skep service update --constraint-add node.id==idn1 db"},
		"replicas": {
			func(f *problems.Facts) {
				f.Services[0].Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(2))}
			},
			"skep node update --label-add skep.left-behind.db.1=new n2 && skep service update --force db",
		},
		"given up":         {func(f *problems.Facts) { f.Nodes[0].Spec.Labels = map[string]string{"skep.left-behind.db.1": "old"} }, ""},
		"given up earlier": {func(f *problems.Facts) { f.Nodes[0].Spec.Labels = map[string]string{"skep.left-behind.db.1": "older"} }, back},
		"node removed":     {func(f *problems.Facts) { f.Nodes = f.Nodes[1:] }, ""},
	} {
		f := problems.Facts{Services: []swarm.Service{{ID: "s"}}}
		left = object.LeftVolume{
			ServiceID: "s", Slot: 1, Name: "data",
			From: object.TaskOnNode{Task: "old", Node: "idn1"}, To: object.TaskOnNode{Task: "new", Node: "idn2"},
		}
		f.Services[0].Spec.Name = "db"
		for _, host := range []string{"n1", "n2"} {
			n := swarm.Node{ID: "id" + host}
			n.Description.Hostname, n.Spec.Availability, n.Status.State = host, "active", "ready"
			f.Nodes = append(f.Nodes, n)
		}
		tt.change(&f)
		got := ""
		for _, p := range leftVolumes(f, []object.LeftVolume{left}) {
			if strings.HasPrefix(p.What, "service db: volume data was left behind on n1") {
				got += p.Hint
				const move = "skep service update --constraint-rm 'node.hostname == n2' --constraint-add node.hostname==n1 db"
				if name == "excluded" && !strings.HasSuffix(p.Details[1], move) {
					t.Errorf("%s: details %q", name, p.Details)
				}
			}
		}
		if got != tt.hint {
			t.Errorf("%s: hint %q, want %q", name, got, tt.hint)
		}
	}
}

func TestCrowded_TellsHowToSpreadReplicas(t *testing.T) {
	web := swarm.Service{ID: "s", Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}, ServiceStatus: &swarm.ServiceStatus{}}
	got := Crowded(problems.Facts{Services: []swarm.Service{web}}, map[string]string{"s": "m1"})
	if len(got) != 1 || got[0].What != "service web: all its replicas run on m1" || got[0].Hint != "skep service rebalance web" {
		t.Errorf("got %+v", got)
	}
}

func TestRoot_IsReportedOutsideItsTimeAndBeforeItsEnd(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	for what, cert := range map[string]*x509.Certificate{
		"the swarm's root certificate expires on 2026-05-31":    problemstest.Valid(-19*year, 30*day),
		"the swarm's root certificate is valid from 2026-05-02": problemstest.Valid(day, 20*year),
		"the swarm's root certificate is valid from 1970":       problemstest.Valid(-56*year, -36*year),
	} {
		problemstest.WantOne(t, problemstest.Finding(root(problemstest.Well(), cert)), what, "skep swarm ca --rotate", false)
	}
	if found := root(problemstest.Well(), problemstest.Valid(-year, 19*year)); len(found) > 0 {
		t.Errorf("got %+v", found)
	}
}

func TestBrief_WarnsOfAnExternalCAThatFails(t *testing.T) {
	f := problemstest.Finding(Brief(problemstest.Well(), storetest.New(t).Snapshot(), "no profile CA"))
	problemstest.WantOne(t, f, "the external CA does not issue the certificates that nodes need: no profile CA", "skep swarm ca", true)
}

func TestOthers_FindAManagerBelowTheLevel(t *testing.T) {
	s := storetest.New(t).Snapshot()
	f := problemstest.Well()
	f.Nodes[1].Spec.Role = swarm.NodeRoleManager
	f.Nodes[1].Description.Engine.Labels = map[string]string{labelspec.Format: "2"}
	problemstest.WantOne(t, problemstest.Finding(Others(f, s)), "node m2 cannot be a manager: its version of Skep supports format level 2", "skep node demote m2", false)
}
