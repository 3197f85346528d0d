package engine_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/object"
)

func plainContainers(t *testing.T, n *node) (reply api.PlainContainers, listed []string) {
	t.Helper()
	status, text := n.call(t, "GET "+api.PlainContainersPath, "")
	if err := json.Unmarshal([]byte(text), &reply); err != nil || status != http.StatusOK {
		t.Fatalf("%d %s", status, text)
	}
	if strings.Contains(text, "sesame") {
		t.Errorf("the list has a command or a label: %s", text)
	}
	for _, c := range reply.Containers {
		listed = append(listed, fmt.Sprint(c.Name, " ", c.Node, " ", c.Image, " ", c.State, " ", c.Ports[0].PublicPort))
	}
	return reply, listed
}

func TestPlainContainers_AManagerListsThoseOfAllNodes(t *testing.T) {
	p := newPair(t)
	p.startOn(t, p.far, "cache", map[string]string{"password": "sesame"}, "sleep", "--password=sesame")
	p.startOn(t, p.near, "tool", nil, "sleep")
	want := "cache w1 base running 8080"
	reply, listed := plainContainers(t, p.near)
	if len(listed) != 2 || listed[0] != want || !strings.HasPrefix(listed[1], "tool ") || reply.Containers[0].NodeID != p.task.NodeID {
		t.Errorf("a manager lists %q, want %q and its own, and no task", listed, want)
	}
	if reply.Unlisted != nil || reply.OnlyNode != "" {
		t.Errorf("the list is not complete: %+v", reply)
	}
	if reply, listed = plainContainers(t, p.far); len(listed) != 1 || reply.OnlyNode == "" || reply.Containers[0].Node != reply.OnlyNode {
		t.Errorf("a worker replies %+v, want its own container and its name", reply)
	}
}

func TestPlainContainers_SaysWhyANodeIsMissing(t *testing.T) {
	p := newPair(t)
	p.startOn(t, p.near, "tool", nil, "sleep")
	expect := func(reason string) {
		t.Helper()
		reply, listed := plainContainers(t, p.near)
		if want := []api.UnlistedNode{{Node: "w1", Reason: reason}}; len(listed) != 1 || !slices.Equal(reply.Unlisted, want) {
			t.Errorf("got %q without %q, want one container without %q", listed, reply.Unlisted, want)
		}
	}
	for reason, err := range map[string]error{
		"the node could not be asked: no route": errors.New("no route"),
		"the node did not respond within 3s":    context.DeadlineExceeded,
	} {
		p.refuse(err)
		expect(reason)
	}
	p.members.store.Write(t, func(tx *store.Tx) {
		n, _ := tx.Base().Nodes.Get(p.task.NodeID)
		n = object.Copy(n)
		n.Status.State = swarm.NodeStateDown
		tx.Update(n)
	})
	expect("the node is down")
}
