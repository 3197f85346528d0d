package appliance

import (
	"context"
	"errors"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"skep/admin/engine"
	"skep/appliance/imagegc"
	"skep/appliance/wire/control"
	"skep/pki"
)

// collectImages removes unused images when the disk fills up, until ctx ends.
func (n *node) collectImages(ctx context.Context) error {
	c := &n.oldImages
	c.Store = n.images
	c.Disk = n.imageDisk
	c.Ask = n.requestRelease
	c.Logger = n.logger.With("part", "images")
	return c.Run(ctx)
}

func (n *node) imageDisk() imagegc.Disk {
	var fs unix.Statfs_t
	if n.file.Config().Images.Keep || unix.Statfs(n.dir.Join("images"), &fs) != nil {
		return imagegc.Disk{}
	}
	return imagegc.Disk{Used: (fs.Blocks - fs.Bfree) * uint64(fs.Bsize), Available: fs.Bavail * uint64(fs.Bsize)}
}

// requestRelease asks the leader. Outside of a swarm there are no services and no other copies.
func (n *node) requestRelease(ctx context.Context, req *imagegc.Request) (*imagegc.Reply, error) {
	if n.keys.State().ClusterID == "" {
		return &imagegc.Reply{Remove: req.Pulled}, nil
	}
	leader, err := n.membership.Leader()
	if err != nil {
		return nil, err
	}
	const path = "/images/release"
	reply, err := control.Call[imagegc.Request, imagegc.Reply](ctx, n.membership.Dialer(), leader, path, req)
	if e, ok := errors.AsType[*control.NotLeader](err); ok && e.Leader.NodeID != "" {
		return control.Call[imagegc.Request, imagegc.Reply](ctx, n.membership.Dialer(), e.Leader, path, req)
	}
	return reply, err
}

// answerRelease needs the leader: only it has the index of images.
func (n *node) answerRelease(ctx context.Context, from pki.Node, req *imagegc.Request) (*imagegc.Reply, error) {
	if err := n.membership.Leading(); err != nil {
		return nil, err
	}
	s, err := n.membership.Store(ctx)
	if err != nil {
		return nil, err
	}
	return imagegc.Decide(req, s.Snapshot().Services.All(), func(target digest.Digest, tags []string) bool {
		return n.imageIndex.Release(from.ID, target, tags, time.Now())
	}), nil
}

// checkTrust returns this node's decision about an image.
func (n *node) checkTrust(ctx context.Context, ref string, auth *registry.AuthConfig) (engine.TrustDecision, error) {
	d, err := n.transfers.CheckTrust(ctx, ref, auth)
	return engine.TrustDecision{Image: ref, Node: n.host.Name(), Trusted: d.Trusted, Rule: d.Rule, Reason: d.Reason}, err
}
