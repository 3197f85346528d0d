package wireguard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"skep/net/link"
)

// This file reads and changes the keys and peers of the WireGuard device, with the library wgctrl. The device is the
// kernel's, or else a TUN device that a wireguard-go process serves. That process can hang or be left over from before
// an upgrade.

const (
	// keepalive makes WireGuard keep a NAT's mapping open even while the node's process is not running and sends no
	// probes.
	keepalive = 20 * time.Second
	// controlTimeout is how long wireguard-go may take to answer. The library has no limit.
	controlTimeout = 10 * time.Second
)

var errNoAnswer = errors.New("wireguard-go does not respond")

// control calls f with a wgctrl client in the tunnel's network namespace. It gives up after controlTimeout.
func control[T any](ctx context.Context, d device, f func(*wgctrl.Client) (T, error)) (none T, err error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() { // ends with wireguard-go at the latest
		var r result
		r.err = d.inside(func() error {
			c, err := wgctrl.New()
			if err != nil {
				return err
			}
			defer c.Close()
			r.value, err = f(c)
			return err
		})
		done <- r
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-time.After(controlTimeout):
		return none, errNoAnswer
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

// read returns the device's settings. usable is false if a new device is needed: there is none, or its wireguard-go does
// not answer or runs another version of Skep.
func (d device) read(ctx context.Context) (s settings, usable bool, err error) {
	l, err := d.find()
	if l == nil || err != nil {
		return s, false, err
	}
	inKernel := l.Type() == "wireguard"
	got, err := control(ctx, d, func(c *wgctrl.Client) (*wgtypes.Device, error) { return c.Device(d.name) })
	if err != nil && (inKernel || ctx.Err() != nil) {
		return s, false, fmt.Errorf("read device %s: %w", d.name, err)
	}
	if err != nil {
		return s, false, nil //nolint:nilerr // wireguard-go hangs or is gone, and is replaced
	}
	s = settings{private: got.PrivateKey, port: uint16(got.ListenPort)}
	for _, p := range got.Peers {
		s.entries = append(s.entries, entryOf(p))
	}
	return s, inKernel || l.Attrs().Alias == programID(), nil
}

func entryOf(p wgtypes.Peer) entry {
	e := entry{key: p.PublicKey.String()}
	if p.LastHandshakeTime.Unix() > 0 {
		e.handshake = p.LastHandshakeTime
	}
	if p.Endpoint != nil {
		e.endpoint = netip.AddrPortFrom(p.Endpoint.AddrPort().Addr().Unmap(), p.Endpoint.AddrPort().Port())
	}
	for _, n := range p.AllowedIPs {
		if prefix, err := netip.ParsePrefix(n.String()); err == nil {
			e.allowed = append(e.allowed, prefix)
		}
	}
	slices.SortFunc(e.allowed, netip.Prefix.Compare)
	return e
}

func (d device) configure(ctx context.Context, c change) error {
	var to wgtypes.Config
	if c.private != [32]byte{} {
		to.PrivateKey = new(wgtypes.Key(c.private))
	}
	if c.port != 0 {
		to.ListenPort = new(int(c.port))
	}
	for _, key := range c.remove {
		to.Peers = append(to.Peers, wgtypes.PeerConfig{PublicKey: parseKey(key), Remove: true})
	}
	for _, e := range c.set {
		p := wgtypes.PeerConfig{PublicKey: parseKey(e.key), PersistentKeepaliveInterval: new(keepalive), ReplaceAllowedIPs: true}
		if e.endpoint.IsValid() {
			p.Endpoint = net.UDPAddrFromAddrPort(e.endpoint)
		}
		for _, prefix := range e.allowed {
			p.AllowedIPs = append(p.AllowedIPs, *link.IPNet(prefix))
		}
		to.Peers = append(to.Peers, p)
	}
	if _, err := control(ctx, d, func(c *wgctrl.Client) (bool, error) { return true, c.ConfigureDevice(d.name, to) }); err != nil {
		return fmt.Errorf("configure device %s: %w", d.name, err)
	}
	return nil
}

func parseKey(text string) wgtypes.Key {
	key, _ := wgtypes.ParseKey(text) // it was checked when it came
	return key
}
