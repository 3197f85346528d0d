package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

func TestConfigs_HaveThePoolsRecords(t *testing.T) {
	m := initialised(t)
	m.store.Write(t, func(tx *store.Tx) {
		tx.Create(&object.PoolContainer{ID: "abcde", Name: "my.cache", Request: []byte("{}"), Error: "no suitable node"})
	})
	const path = "/configs/pool/my.cache.abcde"
	var c swarm.Config
	for _, path := range []string{"/configs/abcde", "/configs/abcd", path} {
		if m.ok(t, "GET", path, "", &c); !strings.Contains(string(c.Spec.Data), `"Error":"no suitable node"`) {
			t.Errorf("%s: %+v", path, c)
		}
	}
	if _, _, text := m.call(t, "GET", "/skep/problems", ""); !strings.Contains(text, "skep config inspect --pretty pool/my.cache.abcde") {
		t.Errorf("the problems are %s", text)
	}
	m.ok(t, "POST", fmt.Sprint(path, "/update?version=", c.Version.Index), `{"Labels":{"a":"b"}}`, nil)
	var list []swarm.Config
	if m.ok(t, "GET", "/configs", "", &list); len(list) != 1 || list[0].Spec.Name != "pool/my.cache.abcde" || list[0].Spec.Labels["a"] != "b" {
		t.Errorf("the list is %+v", list)
	}
	if status, _, _ := m.call(t, "DELETE", "/configs/pool/other.abc", ""); status != 404 {
		t.Errorf("another name is %d", status)
	}
	if m.ok(t, "DELETE", path, "", nil); m.store.Snapshot().Get(object.KindPoolContainer, "abcde") != nil {
		t.Error("the record is not removed")
	}
}
