package engine_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

func TestRotate_RefusesDataThatWouldBreakSomething(t *testing.T) {
	const (
		inStack = `"com.docker.stack.namespace":"app"`
		user    = "ann:$2y$05$abcdefghijklmnopqrstuuQ0vJ1zO5tqk1l1mRzC0l9Yy0o0o0o0o"
	)
	m := updated(t)
	spec := func(name, labels, data string) string {
		return fmt.Sprintf(`{"Name":%q,"Labels":{%s},"Data":%q}`, name, labels, base64.StdEncoding.EncodeToString([]byte(data)))
	}
	for name, labels := range map[string]string{"users": inStack, "offsite": inStack, "key": inStack, "plain": "", "fixed": `"skep.rotate":"false"`} {
		m.ok(t, "POST", "/secrets/create", spec(name, labels, user), &struct{}{})
	}
	m.ok(t, "POST", "/services/create", strings.Replace(routedService("web", "a.test", ""), `"Labels":{`, `"Labels":{"skep.http.auth":"users",`, 1), &struct{}{})
	m.store.Write(t, func(tx *store.Tx) { tx.Create(&object.StateBackup{ID: "offsite"}) })
	for _, c := range []struct{ verb, name, labels, data, want string }{
		{"update", "plain", inStack, "new", "only updates to Labels are allowed"},
		{"update", "key", `"com.docker.stack.namespace":"other"`, "new", "secret key belongs to stack app"},
		{"update", "key", inStack + `,"skep.rotate":"no"`, "new", "is neither true nor false"},
		{"update", "key", inStack + `,"skep.rotates":"false"`, "new", "label skep.rotates: unknown"},
		{"update", "offsite", inStack, "new", "is a backup target"},
		{"update", "users", inStack, "ann:sesame", "service web: label skep.http.auth: secret users line 1"},
		{"update", "users", inStack, "b" + user, ""},
		{"replace", "offsite", "", user, "is a backup target"},
		{"replace", "fixed", "", "new", "has the label skep.rotate=false"},
		{"replace", "plain", "", "", "must be larger than 0"},
		{"replace", "plain", "", "new", ""},
	} {
		var before, after swarm.Secret
		m.ok(t, "GET", "/secrets/"+c.name, "", &before)
		path := fmt.Sprintf("/secrets/%s/update?version=%d", before.ID, before.Version.Index)
		if c.verb == "replace" {
			path = "/skep/secrets/" + c.name + "/replace"
		}
		status, _, body := m.call(t, "POST", path, spec(c.name, c.labels, c.data))
		m.ok(t, "GET", "/secrets/"+c.name, "", &after)
		if accepted := c.want == ""; (status == 200) != accepted || !strings.Contains(body, c.want) || (after.ID != before.ID) != accepted {
			t.Errorf("%+v: got %d %s; the ID was %s and is %s", c, status, body, before.ID, after.ID)
		}
	}
}
