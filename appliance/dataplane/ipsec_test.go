package dataplane

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"skep/appliance/wire"
)

// secret is the network front, encrypted.
func secret() *wire.NetworkMembers {
	n := front()
	n.Encrypted = true
	return members(n, nil)
}

func keys(version uint64) *wire.IPsecKeys {
	return &wire.IPsecKeys{Version: version, Pairs: []wire.IPsecPair{{Node: "n2", Address: addr("192.0.2.2"), Out: &wire.IPsecKey{SPI: 256}}}}
}

func TestEncryption_BeginsBeforeTheNetworkAndEndsAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.cfg.Kernel = func() Kernel { return Kernel{ESP: espPart{w}} }
		w.run(t)
		w.Set(view(1))
		want(t, w, "frames", "names", "encrypt 0, 0 peers") // an earlier process may have left some
		// Without keys there is no network.
		w.Set(view(2, secret()))
		want(t, w, "frames", "names")
		no := errors.New("no")
		w.failing("encrypt", no)
		w.SetIPsecKeys(keys(5))
		want(t, w, "encrypt 4790, 1 peers", "frames", "names")
		w.failing("encrypt", nil)
		time.Sleep(retryMin)
		want(t, w, "encrypt 4790, 1 peers", "frames front:0", "names front:0")
		// What is there stays while the kernel refuses the next keys.
		w.failing("encrypt", no)
		w.SetIPsecKeys(keys(6))
		want(t, w, "encrypt 4790, 1 peers", "frames front:0", "names front:0")
		w.failing("encrypt", nil)
		w.acked = nil
		w.Set(view(3))
		want(t, w, "encrypt 4790, 1 peers", "frames front:0", "names", "frames", "encrypt 0, 0 peers")
		w.Set(nil)
		want(t, w, "frames", "names")
	})
}

func TestEncryption_AnExistingNetworkWaitsForKeysAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.cfg.Kernel = func() Kernel { return Kernel{ESP: espPart{w}} }
		w.made = map[string]bool{"front": true}
		w.guarded.Store(true)
		w.run(t)
		w.Set(view(2, secret()))
		want(t, w, "frames front:0", "names front:0")
		w.SetIPsecKeys(keys(5))
		want(t, w, "encrypt 4790, 1 peers", "frames front:0", "names front:0")
	})
}

// A machine that joined again has the address of its former node, which is down
// and may still be listed. Others may have addresses of the other family.
func TestEncryption_LeavesOutInvalidPeers(t *testing.T) {
	pair := func(node, at string, spi uint32) wire.IPsecPair {
		return wire.IPsecPair{Node: node, Address: addr(at), Out: &wire.IPsecKey{SPI: spi}}
	}
	in := input{view: view(1), ipsec: &wire.IPsecKeys{Pairs: []wire.IPsecPair{
		pair("before", "192.0.2.1", 1), pair("other", "2001:db8::1", 2),
		pair("n2", "192.0.2.2", 3), pair("down", "192.0.2.2", 4),
		pair("down", "192.0.2.3", 5), pair("n3", "192.0.2.3", 6),
	}}}
	in.view.Hosts["down"] = wire.Host{ID: "down", Down: true}
	var got []uint32
	for _, p := range in.ipsecPeers(addr("192.0.2.1")) {
		got = append(got, p.Out.SPI)
	}
	if !slices.Equal(got, []uint32{3, 6}) {
		t.Errorf("encrypts with the keys %v, want 3 and 6", got)
	}
}

// The kernel has no policy for a network that was in the tunnel, so its frames would leave in the clear.
func TestEncryption_ANetworkLeavesTheTunnelOnlyWithKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.cfg.Kernel = func() Kernel { return Kernel{ESP: espPart{w}} }
		w.run(t)
		inTunnel := secret()
		inTunnel.Encrypted = false
		w.Set(view(1, inTunnel))
		want(t, w, "frames front:0", "names front:0", "encrypt 0, 0 peers")
		w.Set(view(2, secret()))
		want(t, w, "frames front:0", "names", "frames")
		w.SetIPsecKeys(keys(5))
		want(t, w, "encrypt 4790, 1 peers", "frames front:0", "names front:0")
	})
}

// The swarm has given up WireGuard while the node's process was away, so no plan remembers the tunnel.
func TestEncryption_ANetworkLeavesTheTunnelOnlyWithKeysAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.cfg.Kernel = func() Kernel { return Kernel{ESP: espPart{w}} }
		w.made = map[string]bool{"front": true}
		w.run(t)
		w.Set(view(2, secret()))
		want(t, w, "frames", "names")
		w.SetIPsecKeys(keys(5))
		want(t, w, "encrypt 4790, 1 peers", "frames front:0", "names front:0")
	})
}
