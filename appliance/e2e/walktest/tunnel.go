package walktest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// In a random test whose script says "wireguard", the nodes talk through WireGuard, and the last machine is behind
// NAT, so it depends on that. The step here turns WireGuard off and on between the other steps, and mendTunnel checks
// that all nodes reach each other once the faults are repaired. w.desk is the manager at which commands are typed.

func tunnelSteps() []step {
	return []step{{name: "change-mode", applies: hasTunnel, do: changeMode}}
}

func hasTunnel(w *walk, _ []string) bool { return w.Script.WireGuard && atDesk(w, nil) }

// changeMode turns WireGuard off, and on again after a second, before the leases of the worker behind NAT can lapse.
func changeMode(w *walk, _ []string) error {
	w.run(w.desk, "swarm", "update", "--wireguard=false")
	time.Sleep(time.Second)
	w.run(w.desk, "swarm", "update", "--wireguard")
	w.run(w.desk, "network", "check")
	return nil
}

// tendTunnel takes the step changeMode now and then. It has its own random source, so that a seed has the same other
// steps without WireGuard.
func (w *walk) tendTunnel(rng *rand.Rand) error {
	if rng.IntN(25) > 0 {
		return nil
	}
	if err := w.take(tunnelSteps()[0].draw(rng, w.names)); !errors.Is(err, errSkip) {
		return err
	}
	return nil
}

// mendTunnel turns WireGuard on after all machines were repaired, and waits until the nodes reach each other. It may
// be off because a fault came between the commands of changeMode, or because a disk image from that moment was
// restored.
func (w *walk) mendTunnel() error {
	if !w.Script.WireGuard {
		return nil
	}
	return w.await(patience, func() error {
		w.findDesk()
		w.run(w.desk, "swarm", "update", "--wireguard")
		if out, ok := w.run(w.desk, "network", "check"); !ok {
			return fmt.Errorf("the nodes do not reach each other through WireGuard: %s", out)
		}
		return nil
	})
}
