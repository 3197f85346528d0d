package membership

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"skep/appliance/wire/control"
	"skep/store/durable"
	"skep/store/pace"
)

// listenFile has the address of a manager's control port. The keystore has it too, but a locked node cannot read that.
const listenFile = "network/control-address"

func saveListenAddress(dir string, at netip.AddrPort) error {
	path := filepath.Join(dir, listenFile)
	if saved, _ := os.ReadFile(path); string(saved) == at.String() {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.ReplaceFile(path, []byte(at.String()), 0o600)
}

// ServeUnready tells the other managers, until ctx ends, that the manager with this data directory runs but cannot
// take part. Its control port is free again when ServeUnready returns.
func ServeUnready(ctx context.Context, dir string) {
	saved, _ := os.ReadFile(filepath.Join(dir, listenFile))
	at, err := netip.ParseAddrPort(string(saved))
	if err != nil {
		<-ctx.Done() // it has not been a manager with this release yet
		return
	}
	for ctx.Err() == nil {
		if ln, err := control.Listen(ctx, at); err == nil { // the machine may not have the address yet
			control.ServeUnready(ctx, ln)
		}
		_ = pace.Pause(ctx, time.Second) // or ctx has ended
	}
}
