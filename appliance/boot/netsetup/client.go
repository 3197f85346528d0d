package netsetup

import (
	"context"
	"fmt"
	"sync"

	"skep/store/pace"
)

// client learns the settings of one device from one source.
type client struct {
	n      *Network
	d      *device
	source source
}

// startClients starts those that are needed and do not run. The caller holds mu.
func (n *Network) startClients(ctx context.Context, tasks *sync.WaitGroup) {
	for _, d := range n.devices {
		for s := range sources {
			if d.clients[s] == nil && d.needsClient(s) {
				own, stop := context.WithCancel(ctx)
				d.clients[s] = stop
				tasks.Go(func() { client{n, d, s}.run(own) })
			}
		}
	}
}

// stopIdleClients stops those that are not needed. Their leases stay until they end, so
// that a short loss of the carrier does not change the address.
func (d *device) stopIdleClients() {
	for s := range sources {
		if !d.needsClient(s) {
			d.stopClient(s)
		}
	}
}

func (d *device) stopClients() {
	for s := range sources {
		d.stopClient(s)
	}
}

func (d *device) stopClient(s source) {
	if stop := d.clients[s]; stop != nil {
		stop()
	}
	d.clients[s], d.failures[s] = nil, nil
}

func (c client) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := c.serve(ctx)
		c.update(ctx, func(d *device) { d.failures[c.source] = err })
		_ = pace.Pause(ctx, retryInterval)
	}
}

// serve turns a panic into an error: it parses packets from the network, and a panic of
// the first process would stop the machine.
func (c client) serve(ctx context.Context) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("read a response: %v", r)
		}
	}()
	switch c.source {
	case dhcp4:
		c.keep(ctx, c.ask4)
	case dhcp6:
		c.keep(ctx, c.ask6)
	case dhcp6Stateless:
		c.keep(ctx, c.inform6)
	default:
		return c.listen(ctx)
	}
	return nil
}

// update changes the device and asks for a pass, unless the client was stopped.
func (c client) update(ctx context.Context, change func(*device)) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	if ctx.Err() == nil {
		change(c.d)
		c.n.Rescan()
	}
}

func (c client) lease() *lease {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	return c.d.leases[c.source]
}

func (c client) hostname() string {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	return c.n.hostname
}
