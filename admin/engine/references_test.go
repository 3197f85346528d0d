package engine_test

import (
	"strings"
	"testing"
)

func TestTasks_AreFoundByIDNameAndPrefix(t *testing.T) {
	p := newPair(t, "both")
	<-p.box.ended
	for ref, want := range map[string]int{p.task.ID: 200, p.name: 200, p.task.ID[:4]: 200, "web.2." + p.task.ID: 404, "web.1": 404} {
		for _, rest := range []string{"", "/logs?stdout=1"} {
			if status, text := p.near.call(t, "GET /tasks/"+ref+rest, ""); status != want {
				t.Errorf("%s%s: got %d %s, want %d", ref, rest, status, text, want)
			}
		}
	}
}

func TestRemote_AFullIDComesBeforeANameOnThisNode(t *testing.T) {
	p := newPair(t)
	for ref, far := range map[string]bool{p.box.id: true, p.box.id[:12]: false, newID(): false} {
		want := p.startOn(t, p.near, ref, nil, "sleep").id
		if far {
			want = p.box.id
		}
		if status, text := p.near.call(t, "GET /containers/"+ref+"/json", ""); status != 200 || !strings.Contains(text, `"Id":"`+want) {
			t.Errorf("%s: got %d %s, want container %s", ref, status, text, want)
		}
	}
}
