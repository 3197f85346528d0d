package containers_test

import (
	"strings"
	"testing"
)

// A name like db is also the beginning of one ID in 256.
func TestLinks_ANameIsNotTakenForTheBeginningOfAnID(t *testing.T) {
	e := newWorld(t).engine(t)
	other := create(t, e, request("exit", "0"))
	req := request("exit", "0")
	req.HostConfig.NetworkMode, req.HostConfig.Links = "bridge", []string{other[:2]}
	if _, err := e.Create(t.Context(), "", req); err == nil || !strings.Contains(err.Error(), "could not get container for "+other[:2]) {
		t.Errorf("got %v, want no container for the link", err)
	}
	req.HostConfig.Links = []string{other[:12] + ":db"}
	create(t, e, req)
}
