package initctl_test

import (
	"context"
	"errors"
	"net"
	"reflect"
	"sync"
	"testing"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
)

func serve(t *testing.T, do func(initctl.Request) error) (socket string) {
	t.Helper()
	t.Chdir(t.TempDir()) // a socket's path is short
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", "socket")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = initctl.Serve(l, do) })
	t.Cleanup(func() {
		_ = l.Close()
		serving.Wait()
	})
	return "socket"
}

// The first process compares settings, so they have to arrive exactly.
func TestSend_CarriesRequestsUnchanged(t *testing.T) {
	cfg, err := config.Parse([]byte(`
hostname: one
metadata: {containers: true}
network:
  interfaces:
    - {match: {name: eth0}, addresses: [10.0.0.2/24, "fd00::2/64"], gateway: 10.0.0.1, routes: [{to: 10.1.0.0/16, via: 10.0.0.9}]}
    - {match: {name: eth1}, dhcp: true}
`), "")
	if err != nil {
		t.Fatal(err)
	}
	got := make(chan initctl.Request, 1)
	socket := serve(t, func(r initctl.Request) error { got <- r; return nil })
	for _, want := range []initctl.Request{{Configure: new(initctl.SettingsOf(cfg))}, {Unlock: new("")}, {LoaderChanges: true}} {
		if err = initctl.Send(t.Context(), socket, want); err != nil {
			t.Fatal(err)
		}
		if r := <-got; !reflect.DeepEqual(r, want) {
			t.Errorf("got %+v; want %+v", r, want)
		}
	}
}

func TestSend_TellsARefusalFromAFailure(t *testing.T) {
	socket := serve(t, func(initctl.Request) error { return errors.New("wrong key") })
	if refusal, ok := errors.AsType[*initctl.Refusal](initctl.Send(t.Context(), socket, initctl.Request{})); !ok || refusal.Text != "wrong key" {
		t.Errorf("got %v", refusal)
	}
	err := initctl.Send(t.Context(), "missing", initctl.Request{})
	if _, refused := errors.AsType[*initctl.Refusal](err); refused || err == nil {
		t.Errorf("without a first process: %v", err)
	}
}

func TestSend_EndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	socket := serve(t, func(initctl.Request) error {
		cancel()
		<-t.Context().Done()
		return nil
	})
	if initctl.Send(ctx, socket, initctl.Request{}) == nil {
		t.Error("no error")
	}
}
