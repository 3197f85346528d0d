package dispatcher

import (
	"context"
	"errors"
	"net/netip"

	"skep/store"
	"skep/store/tunnel"
)

// encryptFor turns WireGuard on before a node's new data path address is stored, if that is public. Until the address is
// stored, no other node sends anything to it.
//
// A node that had a public address before changes nothing, because an upgrade must not interrupt the traffic.
func (t *term) encryptFor(ctx context.Context, node, dataPath string) error {
	next, _ := netip.ParseAddr(dataPath) // an invalid address is not public
	for {
		snap := t.cfg.Store.Snapshot()
		n, ok := snap.Nodes.Get(node)
		if !ok {
			return nil
		}
		if was, _ := netip.ParseAddr(n.DataPath); tunnel.IsPublic(was) {
			return nil
		}
		tx := store.Begin(snap)
		if err := tx.EncryptFor(next, node); err != nil || tx.Empty() {
			return err
		}
		_, err := t.cfg.Store.Propose(ctx, tx)
		if err == nil {
			t.cfg.Logger.InfoContext(ctx, "turned WireGuard on for a node with a public address", "node", node, "addr", next)
		}
		if !errors.Is(err, store.ErrSequence) || ctx.Err() != nil {
			return err
		}
	}
}
