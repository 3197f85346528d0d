package engine_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/object"
)

// autolocked returns a manager whose swarm has an unlock key, a label, and a CA that was rotated once.
func autolocked(t *testing.T) (m *manager, key string) {
	t.Helper()
	m = initialised(t)
	c := swarmstate.Clone(m.store.Snapshot().Cluster())
	c.Spec.Labels = map[string]string{"team": "a"}
	c.Spec.EncryptionConfig.AutoLockManagers = true
	c.Spec.CAConfig.ForceRotate, c.RootCA.Forced = 1, 1
	m.store.Write(t, func(tx *store.Tx) { tx.Update(c) })
	return m, strings.TrimSpace(m.curl("GET /skep/swarm/unlock-key", "text/plain", "").Body.String())
}

// curl sends a request with curl's default content type.
func (m *manager) curl(route, accept, body string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(route, " ")
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", accept)
	w := httptest.NewRecorder()
	m.handler().ServeHTTP(w, r)
	return w
}

func TestSwarmAdmin_RotatesOneThingAndKeepsAConcurrentChange(t *testing.T) {
	// Each function copies what the rotation may change, and returns the start of the response.
	for name, allow := range map[string]func(want, got *object.Cluster) string{
		"worker-token": func(want, got *object.Cluster) string {
			want.JoinTokens.Worker = got.JoinTokens.Worker
			return got.JoinTokens.Worker + "\n"
		},
		"manager-token": func(want, got *object.Cluster) string {
			want.JoinTokens.Manager = got.JoinTokens.Manager
			return got.JoinTokens.Manager + "\n"
		},
		"unlock-key": func(want, got *object.Cluster) string {
			want.UnlockKey, want.KEKVersion = got.UnlockKey, got.KEKVersion
			return identity.FormatUnlockKey(got.UnlockKey) + "\n"
		},
		"ca": func(want, _ *object.Cluster) string {
			want.Spec.CAConfig.ForceRotate++
			return `{"InProgress":true,"WaitingFor":[{"ID":`
		},
	} {
		m, _ := autolocked(t)
		other := swarmstate.Clone(m.store.Snapshot().Cluster())
		other.Spec.Labels = map[string]string{"team": "b"}
		want := swarmstate.Clone(other)
		m.meanwhile = func(tx *store.Tx) { tx.Update(other) }
		response := m.curl("POST /skep/swarm/rotate/"+name, "text/plain", "").Body.String()
		got := swarmstate.Clone(m.store.Snapshot().Cluster())
		want.Meta = got.Meta
		if reflect.DeepEqual(want, got) {
			t.Errorf("%s was not rotated", name)
		}
		if start := allow(want, got); !strings.HasPrefix(response, start) || !reflect.DeepEqual(want, got) {
			t.Errorf("%s: responded %q and stored %+v, want %q and %+v", name, response, got, start, want)
		}
	}
}

func TestSwarmAdmin_ChecksItsInput(t *testing.T) {
	m, key := autolocked(t)
	before := m.store.Snapshot().Cluster()
	const unlock = "POST /skep/swarm/unlock"
	for name, c := range map[string]struct {
		route, body string
		status      int
	}{
		"bare key":         {unlock, key, 200},
		"BOM and CRLF":     {unlock, "\ufeff" + key + "\r\n", 200},
		"UTF-16":           {unlock, "\xff\xfe" + strings.Join(strings.Split(key+"\r\n", ""), "\x00") + "\x00", 200},
		"JSON":             {unlock, `{"UnlockKey": "` + key + `"}`, 200},
		"wrong key":        {unlock, identity.FormatUnlockKey(seal.NewSecret()), 401},
		"empty":            {unlock, "", 400},
		"truncated":        {unlock, key[:40], 400},
		"broken JSON":      {unlock, `{"UnlockKey": "` + key, 400},
		"oversized":        {unlock, key + strings.Repeat(" ", api.MaxKeyFile), 400},
		"another node":     {unlock + "?node=m2", key, 400},
		"a spec":           {"POST /skep/swarm/rotate/ca", `{"CAConfig":{}}`, 400},
		"not a new key":    {"POST /skep/swarm/rotate/unlock-key", key[:40], 400},
		"a blank key file": {"POST /skep/swarm/rotate/unlock-key", "\r\n", 400},
		"a version":        {"POST /skep/swarm/rotate/worker-token?version=1", "", 400},
	} {
		if w := m.curl(c.route, "*/*", c.body); w.Code != c.status || strings.Contains(w.Body.String(), key[:30]) {
			t.Errorf("%s: got %d %s, want %d without the key", name, w.Code, w.Body, c.status)
		}
	}
	if m.store.Snapshot().Cluster().Version != before.Version {
		t.Error("a refused request changed the swarm")
	}
	plain := initialised(t)
	for route, body := range map[string]string{unlock: key, "GET /skep/swarm/unlock-key": "", "POST /skep/swarm/rotate/unlock-key": "{}"} {
		if w := plain.curl(route, "text/plain", body); w.Code != http.StatusConflict {
			t.Errorf("%s without autolock: got %d %s", route, w.Code, w.Body)
		}
	}
}

func TestSwarmAdmin_RespondsWithTextOnlyIfPreferred(t *testing.T) {
	m := initialised(t)
	for accept, wantJSON := range map[string]bool{
		"*/*": true, "application/json, text/plain, */*": true, "text/plain;q=0": true,
		"text/plain; charset=utf-8": false, "application/json;q=0.5, text/plain": false,
	} {
		body := m.curl("GET /skep/swarm/tokens/manager", accept, "").Body
		if json.Valid(body.Bytes()) != wantJSON || !strings.Contains(body.String(), m.store.Snapshot().Cluster().JoinTokens.Manager) {
			t.Errorf("Accept: %s: got %s", accept, body)
		}
	}
}

func TestSwarmAdmin_LocksWithTheCallersKeyAndNeverReplacesIt(t *testing.T) {
	_, key := autolocked(t)
	_, other := autolocked(t)
	m := initialised(t)
	for _, step := range []struct {
		body   string
		status int
	}{{"SWMKEY-1-short", 400}, {key + "\r\n", 200}, {key, 200}, {other, 409}} {
		if got := m.curl("POST /skep/swarm/autolock", "*/*", step.body); got.Code != step.status {
			t.Errorf("got %d %s, want %d", got.Code, got.Body, step.status)
		}
	}
	if got := m.curl("GET /skep/swarm/unlock-key", "text/plain", "").Body.String(); got != key+"\n" {
		t.Errorf("the key is %s, want %s", got, key)
	}
}

func TestSwarmAdmin_WithoutALeader(t *testing.T) {
	m, _ := autolocked(t)
	m.leaderless = true
	for route, want := range map[string]string{
		"GET /skep/swarm":               `"State":"unknown"`,
		"GET /skep/swarm/unlock-key":    "does not have a leader",
		"GET /skep/swarm?":              `"NeedOldKey":[{"ID":`,
		"GET /skep/swarm/tokens/worker": "does not have a leader",
		"POST /skep/swarm/rotate/ca":    "does not have a leader",
	} {
		if got := m.curl(route, "*/*", "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", route, got, want)
		}
	}
}

func TestSwarmUpdate_KeepsWhatTheBodyOmits(t *testing.T) {
	root, key := authority(t, time.Now())
	for name, c := range map[string]struct {
		query, body                        string
		keepsSpec, rotatesCA, endsAutolock bool
	}{
		"worker token":  {query: "&rotateWorkerToken=true", body: `{}`, keepsSpec: true},
		"manager token": {query: "&rotateManagerToken=1", body: `{"Name":"default","Labels":null}`, keepsSpec: true},
		"unlock key":    {query: "&rotateManagerUnlockKey=1", body: `{}`, keepsSpec: true},
		"CA":            {body: `{"CAConfig":{"ForceRotate":99}}`, rotatesCA: true},
		"own CA":        {body: fmt.Sprintf(`{"CAConfig":{"SigningCACert":%q,"SigningCAKey":%q}}`, root.PEM(), key), rotatesCA: true},
		// Without a rotation the body replaces the spec, as in Docker and in every release.
		"another setting": {body: `{"Orchestration":{"TaskHistoryRetentionLimit":7}}`, endsAutolock: true},
		"empty sections":  {body: `{"CAConfig":{},"EncryptionConfig":{}}`, endsAutolock: true},
	} {
		m, _ := autolocked(t)
		old := m.store.Snapshot().Cluster()
		m.ok(t, "POST", fmt.Sprint("/swarm/update?version=", old.Version.Index, c.query), c.body, nil)
		got := m.store.Snapshot().Cluster()
		if (len(got.UnlockKey) == 0) != c.endsAutolock || got.RootDue() != c.rotatesCA {
			t.Errorf("%s: got %+v, want %+v", name, got.Spec, c)
		}
		if reflect.DeepEqual(old.Spec, got.Spec) != c.keepsSpec {
			t.Errorf("%s: the spec was %+v and is %+v", name, old.Spec, got.Spec)
		}
	}
}
