package ca_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"skep/appliance/manager/ca"
	"skep/appliance/wire"
	"skep/store/labelspec"
	"skep/store/object"
)

func TestJoin_RefusesAManagerBelowTheFormatLevel(t *testing.T) {
	s := newRealm(t, ca.Config{})
	tokens := s.cluster().JoinTokens
	join := func(token, version string) error {
		csr, _ := newCSR(t)
		_, err := s.ca.Join(t.Context(), somewhere, &wire.JoinRequest{Token: token, CSR: csr, Hostname: "h1", Version: version})
		return err
	}
	if err := join(tokens.Manager, ca.JoinVersion("dev")); err != nil {
		t.Errorf("before the level is raised: %v", err)
	}
	s.change(func(c *object.Cluster) { c.Format = object.CurrentFormat + 1 })
	before := s.store.Snapshot().Nodes.Len()
	err := join(tokens.Manager, ca.JoinVersion("dev"))
	if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "node h1 cannot become a manager: it has format level 7") {
		t.Errorf("got %v", err)
	}
	if s.store.Snapshot().Nodes.Len() != before {
		t.Error("it has become a node")
	}
	if err := join(tokens.Worker, ca.JoinVersion("dev")); err != nil {
		t.Errorf("an earlier worker: %v", err)
	}
	if err := join(tokens.Manager, fmt.Sprint("later ", labelspec.Format, "=", object.CurrentFormat+1)); err != nil {
		t.Errorf("a manager of that level: %v", err)
	}
}

func TestJoin_RefusesAVersionThatIsTooOld(t *testing.T) {
	s := newRealm(t, ca.Config{})
	csr, _ := newCSR(t)
	_, err := s.ca.Join(t.Context(), somewhere, &wire.JoinRequest{Token: s.cluster().JoinTokens.Worker, CSR: csr, Hostname: "h1", Version: ca.JoinVersion("1.1.0")})
	if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "this node runs Skep 1.1.0, and must be upgraded") {
		t.Errorf("got %v", err)
	}
}
