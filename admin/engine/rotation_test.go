package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/unlockkey"
)

// brokenConnection is a response that does not reach its client.
type brokenConnection struct{ *httptest.ResponseRecorder }

func (brokenConnection) FlushError() error { return errors.New("broken pipe") }

func (m *manager) lose(route string) {
	defer func() { _ = recover() }() // the router aborts a response that has begun
	method, path, _ := strings.Cut(route, " ")
	m.handler().ServeHTTP(brokenConnection{httptest.NewRecorder()}, httptest.NewRequest(method, path, nil))
}

func (m *manager) problems() string { return m.curl("GET /skep/problems", "*/*", "").Body.String() }

func TestRule_AKeyThatNobodyHasReceivedIsNeverTheOnlyKey(t *testing.T) {
	for name, begin := range map[string]func(m *manager){
		"Docker's update": func(m *manager) {
			m.ok(t, "POST", fmt.Sprint("/swarm/update?rotateManagerUnlockKey=1&version=", m.store.Snapshot().Cluster().Version.Index), "{}", nil)
		},
		"a lost response": func(m *manager) { m.lose("POST /skep/swarm/rotate/unlock-key") },
	} {
		m, old := autolocked(t)
		begin(m)
		pending := m.store.Snapshot().Cluster().UnlockKey
		m.lose("GET /swarm/unlockkey")
		m.curl("HEAD /skep/swarm/unlock-key", "*/*", "")
		m.curl("GET /skep/swarm/unlock-key?preview=true", "*/*", "")
		if !unlockkey.Pending(m.store.Snapshot().Cluster()) || !strings.Contains(m.problems(), "is unfinished") {
			t.Errorf("%s: a key that was not delivered is in effect: %s", name, m.problems())
		}
		if state := m.curl("GET /skep/swarm", "*/*", "").Body.String(); !strings.Contains(state, `"KeyPending":true`) {
			t.Errorf("%s: the state is %s", name, state)
		}
		got := strings.TrimSpace(m.curl("GET /skep/swarm/unlock-key", "text/plain", "").Body.String())
		c := m.store.Snapshot().Cluster()
		if got == old || got != identity.FormatUnlockKey(pending) || !bytes.Equal(c.UnlockKey, pending) || unlockkey.Pending(c) || strings.Contains(m.problems(), "is unfinished") {
			t.Errorf("%s: the fetch has not finished the rotation", name)
		}
	}
}

func TestRotateUnlockKey_TakesTheCallersKeyAtOnce(t *testing.T) {
	m, _ := autolocked(t)
	key := seal.NewSecret()
	var versions []uint64
	for range 2 {
		w := m.curl("POST /skep/swarm/rotate/unlock-key", "*/*", identity.FormatUnlockKey(key)+"\r\n")
		c := m.store.Snapshot().Cluster()
		if w.Code != http.StatusOK || !bytes.Equal(c.UnlockKey, key) || unlockkey.Pending(c) {
			t.Fatalf("got %d %s", w.Code, w.Body)
		}
		versions = append(versions, c.KEKVersion)
	}
	if versions[0] != versions[1] {
		t.Error("the repeated request was another rotation")
	}
	emptyFile := httptest.NewRequest(http.MethodPost, "/skep/swarm/rotate/unlock-key", nil)
	emptyFile.Header = http.Header{"Content-Length": {"0"}, "Content-Type": {"application/x-www-form-urlencoded"}}
	w := httptest.NewRecorder()
	if m.handler().ServeHTTP(w, emptyFile); w.Code != http.StatusBadRequest || !bytes.Equal(m.store.Snapshot().Cluster().UnlockKey, key) {
		t.Errorf("an empty key file: got %d %s", w.Code, w.Body)
	}
}

func TestRule_ASecretThatTheAPIReturnsIsCurrent(t *testing.T) {
	late := seal.NewSecret()
	for route, want := range map[string]string{
		"GET /swarm": "SWMTKN-1-late", "GET /skep/swarm/tokens/worker": "SWMTKN-1-late",
		"GET /swarm/unlockkey": identity.FormatUnlockKey(late), "GET /skep/swarm/unlock-key": identity.FormatUnlockKey(late),
	} {
		m, _ := autolocked(t)
		// A rotation has timed out, and is committed only after this request has read the state.
		m.meanwhile = func(tx *store.Tx) {
			c := swarmstate.Clone(tx.Base().Cluster())
			c.JoinTokens.Worker = "SWMTKN-1-late"
			unlockkey.Set(c, late, tx.Base().Index)
			tx.Update(c)
		}
		if got := m.curl(route, "text/plain", "").Body.String(); !strings.Contains(strings.ReplaceAll(got, `\u002b`, "+"), want) {
			t.Errorf("%s: got %s, want %s", route, got, want)
		}
		m.leaderless = true
		if w := m.curl(route, "text/plain", ""); w.Code != http.StatusServiceUnavailable {
			t.Errorf("%s without a quorum: got %d %s", route, w.Code, w.Body)
		}
	}
}

// addManager adds a manager that only key opens.
func (m *manager) addManager(t *testing.T, name string, state swarm.NodeState, key seal.Secret) {
	t.Helper()
	n := &object.Node{}
	n.ID, n.Description.Hostname, n.Spec.Role, n.Status.State = name, name, swarm.NodeRoleManager, state
	n.ManagerStatus = &swarm.ManagerStatus{Reachability: swarm.ReachabilityReachable}
	n.Description.Engine.Labels = map[string]string{labelspec.UnlockKeys: unlockkey.Label(key)}
	m.store.Write(t, func(tx *store.Tx) { tx.Create(n) })
}

func TestRule_ARotationNamesTheManagersThatNeedTheOldKey(t *testing.T) {
	m, _ := autolocked(t)
	old, next := m.store.Snapshot().Cluster().UnlockKey, seal.NewSecret()
	m.addManager(t, "up", swarm.NodeStateReady, next)
	m.addManager(t, "off", swarm.NodeStateDown, old)
	const named = `"NeedOldKey":[{"ID":"off","Hostname":"off"}]`
	if got := m.curl("POST /skep/swarm/rotate/unlock-key", "*/*", identity.FormatUnlockKey(next)).Body.String(); !strings.Contains(got, named) {
		t.Errorf("the rotation: %s", got)
	}
	if got := m.curl("POST /skep/swarm/rotate/unlock-key", "text/plain", identity.FormatUnlockKey(next)).Header().Get("Skep-Need-Old-Key"); got != "off" {
		t.Errorf("the header names %q", got)
	}
	if got := m.curl("GET /skep/swarm", "*/*", "").Body.String(); !strings.Contains(got, named) {
		t.Errorf("the state: %s", got)
	}
	if got := m.problems(); !strings.Contains(got, "manager off has missed") || strings.Contains(got, "manager up has missed") {
		t.Errorf("status: %s", got)
	}
}

func TestUnlockKey_IsNotDeliveredUntilItOpensAMajority(t *testing.T) {
	m, _ := autolocked(t)
	old := m.store.Snapshot().Cluster().UnlockKey
	m.addManager(t, "full1", swarm.NodeStateReady, old)
	m.addManager(t, "full2", swarm.NodeStateReady, old)
	synctest.Test(t, func(t *testing.T) {
		w := m.curl("POST /skep/swarm/rotate/unlock-key", "*/*", "")
		if w.Code != http.StatusServiceUnavailable || !unlockkey.Pending(m.store.Snapshot().Cluster()) {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}

func TestAutolock_IsNotReportedOffWhileAMajorityNeedsItsKey(t *testing.T) {
	m, _ := autolocked(t)
	m.addManager(t, "full", swarm.NodeStateDown, m.store.Snapshot().Cluster().UnlockKey)
	for range 2 {
		status, _, body := m.call(t, "POST", fmt.Sprint("/swarm/update?version=", m.store.Snapshot().Cluster().Version.Index), `{"EncryptionConfig":{"AutoLockManagers":false}}`)
		if status != http.StatusServiceUnavailable {
			t.Errorf("got %d %s", status, body)
		}
	}
}

func TestUnlock_DoesNotVouchForAKeyThatTheDiskHasNotStored(t *testing.T) {
	m, key := autolocked(t)
	m.diskKey = seal.NewSecret()
	if w := m.curl("POST /skep/swarm/unlock", "*/*", key); w.Code != http.StatusServiceUnavailable {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
	m.leaderless = true
	if got := m.curl("GET /skep/swarm/unlock-key/local", "text/plain", "").Body.String(); got != identity.FormatUnlockKey(m.diskKey)+"\n" {
		t.Errorf("the key of the disk is %s", got)
	}
}
