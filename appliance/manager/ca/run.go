package ca

import (
	"context"
	"errors"
	"fmt"
	"time"

	"skep/appliance/manager/loop"
	"skep/pki"
	"skep/store"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/pace"
)

// retryInterval is how long to wait after a rotation could not begin.
const retryInterval = 10 * time.Second

// Run rotates the root as the swarm's spec requests, until ctx ends or the store fails.
func (c *CA) Run(ctx context.Context) error {
	batch := renewalBatch{c.cfg.Batch, c.cfg.Pause}
	for {
		ch := c.cfg.Store.Since(0)
		now := time.Now()
		s := plan(ch.Snapshot, now, batch, c.Problem() != "")
		tx, err := c.prepare(ctx, ch.Snapshot, s, now, batch)
		if err != nil {
			c.cfg.Logger.WarnContext(ctx, "could not rotate the root CA", "step", s.do, "err", err)
			if err := loop.Wait(ctx, nil, now.Add(retryInterval)); err != nil {
				return err
			}
			continue
		}
		if tx != nil {
			_, err := c.cfg.Store.Propose(ctx, tx)
			if err == nil {
				c.logStep(ctx, s)
				continue
			}
			if !errors.Is(err, store.ErrSequence) {
				return fmt.Errorf("rotate root CA: %w", err)
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			continue
		}
		// During a rotation a plan looks at all nodes, and each node changes three times.
		if err := pace.Pause(ctx, time.Duration(ch.Snapshot.Nodes.Len()/100)*time.Millisecond); err != nil {
			return ctx.Err()
		}
		if err := loop.Wait(ctx, ch.Changed, s.next); err != nil {
			return err
		}
	}
}

// prepare returns the transaction of a step, nil if it has none.
func (c *CA) prepare(ctx context.Context, snap *store.Snapshot, s step, now time.Time, batch renewalBatch) (*store.Tx, error) {
	tx := store.Begin(snap)
	switch s.do {
	case none:
		return nil, nil
	case begin:
		cluster := snap.Cluster().Clone().(*object.Cluster)
		if err := c.begin(ctx, cluster, now); err != nil {
			return nil, err
		}
		tx.Update(cluster)
	default:
		if err := apply(tx, s, now, batch); err != nil {
			return nil, err
		}
	}
	return tx, nil
}

// begin starts the rotation that the spec requests, even during another one.
func (c *CA) begin(ctx context.Context, cluster *object.Cluster, now time.Time) error {
	cfg, r := &cluster.Spec.CAConfig, &cluster.RootCA
	old, err := pki.ParseRoot(r.Cert, r.Key)
	if err != nil {
		return fmt.Errorf("read root CA: %w", err)
	}
	next, err := successor(cfg.SigningCACert, cfg.SigningCAKey, old, now)
	if err != nil {
		return err
	}
	key, err := next.KeyPEM()
	if err != nil {
		return err
	}
	r.Forced = cfg.ForceRotate
	cfg.SigningCACert, cfg.SigningCAKey = "", ""
	rot := &object.RootRotation{
		ID: ident.NewID(), Phase: object.RotationTrust, Cert: next.PEM(), Key: key,
		Started: now.UnixNano(), Deadline: now.Add(trustGrace).UnixNano(),
	}
	switch {
	case r.Rotation != nil && string(r.Rotation.Cert) == string(rot.Cert):
		r.Rotation.Key = key
		return nil
	case next.Cert.Equal(old.Cert) && r.Rotation == nil:
		r.Key = key
		return nil
	case next.Cert.Equal(old.Cert):
		rot.Cert = r.Cert
	default:
		if rot.Cross, err = c.crossSign(ctx, cluster, old, next, now); err != nil {
			return err
		}
	}
	r.Rotation = rot
	return nil
}

// successor returns the given root, or a new one.
func successor(certPEM, keyPEM string, old *pki.Root, now time.Time) (*pki.Root, error) {
	if certPEM == "" {
		return pki.NewRoot(now)
	}
	if _, err := pki.CheckSuccessor([]byte(certPEM), old.Cert, now); err != nil {
		return nil, err
	}
	return pki.ParseRoot([]byte(certPEM), []byte(keyPEM))
}

// crossSign signs the new root's key with the old root.
func (c *CA) crossSign(ctx context.Context, cluster *object.Cluster, old, next *pki.Root, now time.Time) ([]byte, error) {
	if len(cluster.RootCA.Key) == 0 {
		cross, err := c.external(&cluster.Spec.CAConfig, old.Cert, cluster.RootCA.Cert).crossSign(ctx, next)
		c.note(err)
		return cross, err
	}
	cross, err := old.CrossSign(next.Cert, now)
	if err != nil {
		return nil, err
	}
	return cross, pki.CheckCross(cross, next.Cert, old.Cert)
}

// logStep logs a step for the operator.
func (c *CA) logStep(ctx context.Context, s step) {
	switch s.do {
	case begin:
		c.cfg.Logger.InfoContext(ctx, "started rotating the root CA")
	case issue:
		c.cfg.Logger.InfoContext(ctx, "nodes trust the new root CA", "behind", names(s.nodes))
	case ask:
		c.cfg.Logger.InfoContext(ctx, "asked nodes to renew their certificates", "count", len(s.nodes))
	case extend:
		c.cfg.Logger.WarnContext(ctx, "the rotation of the root CA is still waiting for new certificates", "behind", names(s.nodes))
	case finish:
		c.cfg.Logger.InfoContext(ctx, "rotated the root CA", "behind", names(s.nodes))
	default:
	}
}

func names(nodes []*object.Node) []string {
	ids := make([]string, 0, len(nodes))
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return ids
}
