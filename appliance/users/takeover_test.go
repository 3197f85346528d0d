package users

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"skep/admin/api"
	"skep/admin/config"
	"skep/store"
)

// releasedList is a file admin-users of release b7c84e69.
const releasedList = `[{"User":"bob","Role":"operator","Issued":"2000-01-01T00:00:00Z","Expires":"2001-01-01T00:00:00Z","LastUse":"2000-01-01T00:00:00Z"},
{"User":"own","Role":"admin","Issued":"2000-01-01T00:00:00Z","Expires":"9999-12-31T23:59:59Z"}]`

// signed gives a swarm the secret, as a released skep credentials add did, and returns its certificate.
func (s testSwarm) signed() string {
	s.Write(s.t, func(tx *store.Tx) {
		_, err := ensureAuthority(tx)
		must(s.t, err)
	})
	return certificateOf(authorityIn(s.Snapshot()))
}

func admitsAll(*x509.Certificate) bool { return true }

func TestTakeOver_BringsWhatAReleasedManagerHadToALaterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1", "m2", "w1")
		server, laptop, authority := newAuthority(t, "nodes"), newAuthority(t, "laptop"), s.signed()
		s.node("w1").unlock(fileWith(newAuthority(t, "a worker's"), authority))
		old, later := s.node("m1"), s.node("m2").unlock(config.Admin{})
		must(t, os.WriteFile(filepath.Join(old.dir, "admin-users"), []byte(releasedList), 0o600))
		old.restart().unlock(fileWith(server, laptop.cert, authority))
		old.report()
		later.report()
		got, port := later.enforced.Load().Extend(config.Admin{})
		if string(got.TLS.ClientCA) != authority+laptop.cert || string(got.TLS.ServerCA) != server.bundle || port != "2376" {
			t.Errorf("the later manager has port %q and %+v", port, got)
		}
		list := later.cfg.List.withSwarms(later)
		if len(list) != 2 || list[0].User != "own" || list[1].Role != "operator" || list[1].LastUse.IsZero() {
			t.Errorf("the later manager lists %+v", list)
		}
		settled := s.Snapshot().Index
		old.report()
		if s.Snapshot().Index != settled || len(old.Problems(admitsAll)) > 0 {
			t.Errorf("the managers go on writing, or have problems: %+v", old.Problems(admitsAll))
		}
	})
}

func TestTakeOver_FollowsOnlyAChangeOfTheSharedSection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1", "m2")
		first, second, foreign := newAuthority(t, "first"), newAuthority(t, "second"), newAuthority(t, "foreign")
		m1 := s.node("m1").unlock(fileWith(first, first.cert))
		m2 := s.node("m2").unlock(config.Admin{})
		s.share()
		for _, step := range []struct {
			what           string
			on             *testNode
			file           config.Admin
			server, client string
		}{
			{what: "another section", on: m2, file: fileWith(foreign, foreign.cert), server: first.bundle, client: first.cert},
			{what: "new authorities", on: m1, file: fileWith(second, second.cert), server: second.bundle, client: second.cert},
			{what: "no section", on: m1, server: second.bundle},
		} {
			step.on.SetFile(t.Context(), step.file)
			step.on.report()
			if a := s.Snapshot().Cluster().Access; string(a.ServerCA) != step.server || strings.Join(a.ClientCAs, "") != step.client {
				t.Errorf("%s: the swarm has %+v", step.what, a)
			}
		}
		if got := m2.Problems(admitsAll); len(got) != 1 || !strings.Contains(got[0].What, "do not trust") {
			t.Errorf("the manager with another section has %+v", got)
		}
	})
}

func TestTakeOver_DoesNotHideThatAnOldBackupLacksTheContexts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1")
		s.signed()
		other := newAuthority(t, "other")
		n := s.node("m1").unlock(fileWith(other, other.cert))
		reply, err := planAccess(store.Begin(s.Snapshot()), api.AccessRequest{})
		if got := n.Problems(func(*x509.Certificate) bool { return false }); err != nil || reply.Shared || !reply.Orphaned || len(got) != 1 {
			t.Errorf("got %+v, %v and the problems %+v", reply, err, got)
		}
	})
}

func TestTakeOver_WaitsUntilAChangeOfTheFileIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1")
		own := newAuthority(t, "own")
		m1 := s.node("m1").unlock(fileWith(own, own.cert))
		m1.report()
		inSwarm := func() int { return len(s.Snapshot().Cluster().Access.ClientCAs) }
		m1.onTrial.Store(true)
		m1.SetFile(t.Context(), config.Admin{})
		if admitted := m1.enforced.Load().ClientCAs; len(admitted) > 0 {
			t.Error("the authority that the change removes can confirm it")
		}
		if m1.report(); inSwarm() != 1 {
			t.Error("the change has reached the swarm during its trial")
		}
		m1.onTrial.Store(false)
		if m1.report(); inSwarm() != 0 {
			t.Error("the change that was kept has not reached the swarm")
		}
	})
}

func TestExtend_LeavesAPortClosedThatAnAdminHasClosed(t *testing.T) {
	own := newAuthority(t, "own")
	file := fileWith(own, own.cert)
	file.Listen = nil
	if _, port := (View{Authority: own.cert, Port: "2376"}).Extend(file); port != "" {
		t.Errorf("port %s is opened", port)
	}
}

func TestProblems_NameAnEncryptedManagerThatNobodyCouldUnlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, "m1")
		m1 := s.node("m1")
		m1.cfg.Encrypted = true
		s.share()
		if got := m1.unlock(config.Admin{}).Problems(admitsAll); len(got) != 1 || !strings.Contains(got[0].What, "after a reboot") {
			t.Errorf("got %+v", got)
		}
	})
}
