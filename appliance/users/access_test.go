package users

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/config"
	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
)

const work = "GET /v1.51/containers/json"

func TestAdmit_OnlyAdminsWhileTheNodeCannotKnow(t *testing.T) {
	for name, lose := range map[string]func(*testNode){
		"cut off": func(n *testNode) { n.isCut.Store(true); <-time.After(lease) },
		"locked":  func(n *testNode) { n.restart() },
		"locked with a damaged record": func(n *testNode) {
			must(t, os.WriteFile(filepath.Join(n.dir, "access"), []byte("garbage"), 0o600))
			n.restart()
		},
		"restarted twice with a damaged record": func(n *testNode) {
			must(t, os.WriteFile(filepath.Join(n.dir, "access"), []byte("garbage"), 0o600))
			n.restart()
			n.restart()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSwarm(t, "m1", "m2")
			s.share()
			n := s.node("m2").unlock(config.Admin{})
			if !n.admits(admin.Viewer, work) {
				t.Fatal("a node that reaches the leader refuses a user")
			}
			lose(n)
			for _, c := range []struct {
				role  admin.Role
				route string
				want  bool
			}{
				{admin.Admin, "POST /v1.51/swarm/unlock", true},
				{admin.Admin, "POST /swarm/init", true},
				{admin.Admin, "POST /skep/node-file/confirm", true},
				{admin.Viewer, "GET /metrics", true},
				{admin.Admin, work, true},
				{admin.Admin, "POST /containers/create", true},
				{admin.Viewer, work, false},
				{admin.Operator, "GET /info", false},
				{admin.Operator, "POST /images/prune", false},
			} {
				if got := n.admits(c.role, c.route); got != c.want {
					t.Errorf("%s: %s for %s: admitted is %v", name, c.route, c.role, got)
				}
			}
		})
	}
}

func TestAdmit_LearnsAMissedRevocationFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1", "w1")
		s.share()
		n := s.node("w1").unlock(config.Admin{})
		n.isCut.Store(true)
		s.changeCluster(func(c *object.Cluster) { c.Revoked = map[string]int64{"bob": 5} })
		n.restart().unlock(config.Admin{})
		time.AfterFunc(patience/2, func() { n.isCut.Store(false) }) // as after an election
		if !n.admits(admin.Operator, work) || n.cfg.Revoked.All()["bob"] != 5 {
			t.Errorf("the request did not wait for the leader: revoked are %v", n.cfg.Revoked.All())
		}
		before := n.asked.Load()
		n.admits(admin.Operator, work)
		n.report()
		if n.asked.Load() != before {
			t.Error("the node asks within a lease, or without a request")
		}
	})
}

func TestAdmit_RefusesNobodyWhereNothingCanBeMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSwarm(t, "m1", "w1").node("m1").unlock(config.Admin{})
		n.isCut.Store(true)
		<-time.After(lease)
		if !n.admits(admin.Viewer, work) || !n.restart().admits(admin.Viewer, work) {
			t.Error("the only manager refuses")
		}
	})
}

func TestAccess_EndsWithTheMembershipOrTheSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1", "w1", "w2")
		first := s.share()
		leaving, staying := s.node("w1").unlock(config.Admin{}), s.node("w2").unlock(config.Admin{})
		if leaving.restart().enforced.Load().Authority != first.Authority {
			t.Fatal("a locked node does not know the authority")
		}
		leaving.hasLeft.Store(true)
		leaving.unlock(config.Admin{})
		if _, port := leaving.restart().enforced.Load().Extend(config.Admin{}); port != "" || !leaving.admits(admin.Viewer, work) {
			t.Errorf("after leaving the node still follows its swarm, on port %q", port)
		}
		s.Write(t, func(tx *store.Tx) { tx.Delete(authorityIn(tx.Base())) })
		staying.report()
		if _, port := staying.enforced.Load().Extend(config.Admin{}); port != "" {
			t.Error("the authority outlasts its secret")
		}
		if next := s.share(); next.ServerCA == first.ServerCA || next.Authority == first.Authority {
			t.Error("a key outlasts the secret")
		}
	})
}

func TestProblems_NameARevocationThatARestoreHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1", "w1")
		n := s.node("w1").unlock(config.Admin{})
		lostAfter := func(revoked map[string]int64) []problems.Problem {
			s.changeCluster(func(c *object.Cluster) { c.Revoked = revoked })
			n.restart().unlock(config.Admin{}).Refresh(t.Context())
			return n.Problems(nil)
		}
		lostAfter(map[string]int64{"bob's": 5})
		if got := lostAfter(nil); len(got) != 1 || got[0].Hint != `skep credentials revoke -- 'bob'\''s'` || n.cfg.Revoked.All()["bob's"] != 5 {
			t.Errorf("got %+v, and revoked are %v", got, n.cfg.Revoked.All())
		}
		if got := lostAfter(map[string]int64{"bob's": 6}); len(got) != 0 {
			t.Errorf("after the repair: %+v", got)
		}
	})
}

func TestReply_LetsNoWorkerPassForAManager(t *testing.T) {
	s := newSwarm(t, "m1", "w1")
	s.share("203.0.113.1", "swarm")
	s.changeNode("m1", func(n *object.Node) { n.DataPath = "192.168.0.1" })
	for _, c := range []struct {
		hostname, address string
		public, want      []string
	}{
		{public: []string{"203.0.113.2", "::ffff:203.0.113.1", "10.0.0.3", "example.com"}, want: []string{"203.0.113.2"}},
		{hostname: "w1", address: "10.0.0.2", want: []string{"w1", "10.0.0.2"}},
		{hostname: "M1", address: "::ffff:10.0.0.1"},
		{hostname: "swarm", address: "203.0.113.1"},
		{hostname: "w1", address: "192.168.0.1", want: []string{"w1"}},
		{hostname: "localhost", address: "127.0.0.1"},
		{hostname: "*.example.com", address: "mgr.example.com"},
		{hostname: "10.0.0.9"},
	} {
		s.changeNode("w1", func(n *object.Node) { n.Description.Hostname, n.Status.Addr = c.hostname, c.address })
		answer, err := Reply(t.Context(), &testNode{swarm: s}, "w1", &Question{Addresses: c.public})
		must(t, err)
		cert := parseCertificate(answer.View.Cert)
		names := cert.DNSNames
		for _, ip := range cert.IPAddresses {
			names = append(names, ip.String())
		}
		if !slices.Equal(names, c.want) || answer.View.ServerCA != "" || time.Until(cert.NotAfter) > workerLife {
			t.Errorf("%+v: the certificate is for %v until %v", c, names, cert.NotAfter)
		}
	}
}

func TestExtend_TakesNothingFromTheNodeFile(t *testing.T) {
	own, swarms, inherited := newAuthority(t, "own"), newAuthority(t, "swarm"), newAuthority(t, "inherited")
	v := View{Authority: swarms.cert, ClientCAs: []string{inherited.cert}, ServerCA: swarms.bundle, Port: "2376"}
	for name, c := range map[string]struct {
		file           config.Admin
		trusts         []string
		serverCA, port string
	}{
		"no section":      {trusts: []string{swarms.cert, inherited.cert}, serverCA: swarms.bundle, port: "2376"},
		"its own section": {file: fileWith(own, own.cert), trusts: []string{own.cert, swarms.cert}, serverCA: own.bundle},
		"self-signed":     {file: fileWith(testAuthority{}, own.cert), trusts: []string{own.cert, swarms.cert}},
		"local exec only": {file: config.Admin{LocalExecOnly: true}},
	} {
		got, port := v.Extend(c.file)
		if string(got.TLS.ClientCA) != strings.Join(c.trusts, "") || string(got.TLS.ServerCA) != c.serverCA || port != c.port {
			t.Errorf("%s: got port %q and %+v", name, port, got)
		}
	}
}

func TestAccess_TheAdminWhoMakesANodeLeaveKeepsIt(t *testing.T) {
	for _, id := range []string{"m2", "w1"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSwarm(t, "m1", "m2", "w1")
			s.share()
			n := s.node(id).unlock(config.Admin{})
			admits := func(user, path string) bool {
				return n.Admit(httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, nil), admin.Principal{Name: user, Role: admin.Admin}) == nil
			}
			admits("ann", "/v1.51/swarm/leave")
			n.stop()
			n.hasLeft.Store(true)
			<-time.After(time.Hour) // without power
			view := n.restart().unlock(config.Admin{}).restart().unlock(config.Admin{}).enforced.Load()
			if _, port := view.Extend(config.Admin{}); port == "" || view.Cert == "" || view.ServerCA != "" {
				t.Errorf("%s listens on port %q, or has the wrong keys", id, port)
			}
			if !admits("ann", "/swarm/join") || admits("bob", "/swarm/join") || admits("ann", "/swarm/init") {
				t.Errorf("%s does not admit just ann, or lets her shut herself out", id)
			}
			if n.hasLeft.Store(false); !admits("bob", "/containers/create") {
				t.Errorf("%s is back in its swarm, and refuses its users", id)
			}
		})
	}
}

func TestAccess_ARefusedLeaveIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1", "w1")
		s.share()
		n := s.node("m1").unlock(config.Admin{})
		n.admits(admin.Admin, "POST /swarm/leave")
		<-time.After(2 * leaveTime)
		n.hasLeft.Store(true)
		if n.report(); n.enforced.Load().Port != "" {
			t.Error("the node has left by its socket, and still listens")
		}
	})
}

func TestAccess_ADemotedManagerIsStillReachedAtItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const public = "203.0.113.2"
		s := newSwarm(t, "m1", "m2", "w1")
		s.share(public)
		answers := func(n *testNode) bool {
			v := n.enforced.Load()
			pair, err := tls.X509KeyPair([]byte(v.Cert), []byte(v.Key))
			must(t, err)
			return v.ServerCA == "" && pair.Leaf.VerifyHostname(public) == nil
		}
		n := s.node("m2").unlock(config.Admin{})
		s.changeNode("m2", func(o *object.Node) { o.Spec.Role = swarm.NodeRoleWorker })
		n.report()
		if !answers(n.restart()) || answers(s.node("w1").unlock(config.Admin{}).restart()) {
			t.Error("want the former manager at that address, and no other worker")
		}
		n.unlock(config.Admin{}).admits(admin.Admin, "POST /swarm/leave")
		for _, hasLeft := range []bool{true, false} {
			n.hasLeft.Store(hasLeft)
			if n.report(); !answers(n) {
				t.Errorf("it is out of reach (has left: %v)", hasLeft)
			}
		}
		n.restart()
		<-time.After(demotedLife + time.Second)
		if answers(n.restart()) {
			t.Error("it can pass for a manager for good")
		}
	})
}
