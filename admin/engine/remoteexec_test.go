package engine_test

import (
	"regexp"
	"strings"
	"testing"
)

func TestRemote_ExecIDsHaveDockersForm(t *testing.T) {
	p := newPair(t)
	hexadecimal := regexp.MustCompile(`^[0-9a-f]{64}$`)
	for _, n := range []*node{p.near, p.far} {
		id := p.exec(t, n, "cat")
		if !hexadecimal.MatchString(id) {
			t.Errorf("the ID is %s", id)
		}
		for _, name := range []string{id, p.task.NodeID + "-" + id} {
			if status, text := p.other.call(t, "GET /exec/"+name+"/json", ""); status != 200 || !strings.Contains(text, `"ID":"`+id) {
				t.Errorf("inspect %s: %d %s", name, status, text)
			}
		}
	}
	if status, text := p.near.call(t, "GET /exec/"+strings.Repeat("0", 64)+"/json", ""); status != 404 {
		t.Errorf("an unknown ID: %d %s", status, text)
	}
}
