package appliance

import (
	"context"

	"skep/appliance/clocks"
	"skep/appliance/imageshare"
	"skep/appliance/manager/imageindex"
	"skep/appliance/wire/control"
)

// newImageIndex makes the index of the images that the nodes of the swarm have, which is
// filled while this node leads.
func (n *node) newImageIndex() *imageindex.Index {
	return imageindex.New(imageindex.Config{
		Manager: n.membership.IsManager,
		Nodes:   n.membership.Expected,
		Logger:  n.logger.With("part", "images"),
	})
}

// controlRoutes returns what this node serves at its control port while it is a manager,
// beside the membership's own routes.
func (n *node) controlRoutes() []control.Route {
	nodes := []control.Class{control.Worker, control.Manager}
	relay := imageshare.NewRelay(imageshare.RelayConfig{
		NodeID:    n.membership.NodeID,
		Local:     n.images,
		Leading:   n.membership.Leading,
		Directory: n.imageIndex,
		Connect:   n.membership.Connect,
		From:      func(ctx context.Context) string { return control.Caller(ctx).ID },
		Logger:    n.logger.With("part", "images"),
	})
	lookup := imageshare.Lookup(n.imageIndex, n.membership.Leading)
	return []control.Route{
		{For: nodes, Pattern: imageshare.Pattern, Handler: relay},
		{For: nodes, Pattern: "POST /lookup", Handler: control.Handle(lookup)},
		{For: nodes, Pattern: "POST /images/release", Handler: control.Handle(n.answerRelease)},
		{For: nodes, Pattern: "POST /volumes", Handler: control.Handle(n.answerVolumes)},
		{For: nodes, Pattern: "POST /report", Handler: control.Handle(n.takeReport)},
		{For: []control.Class{control.Manager}, Pattern: "POST /reports", Handler: control.Handle(n.listReports)},
		clocks.Route(),
		n.maintenance.Route(),
	}
}
