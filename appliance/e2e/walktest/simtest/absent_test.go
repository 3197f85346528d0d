package simtest

import (
	"context"
	"errors"
	"iter"

	containertypes "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"

	"skep/admin/engine/hostapi"
	"skep/admin/engine/imageapi"
	"skep/admin/engine/networkapi"
	"skep/exec/logline"
	"skep/store/object"
)

// The parts of a node that the simulation lacks. A call of a method that is not here panics.
type (
	noContainers struct{ hostapi.Containers }
	noImages     struct{ imageapi.Images }
	noNetworks   struct{ networkapi.Networks }
	noLogs       struct{}
)

func (noContainers) List(context.Context, bool, bool) ([]containertypes.Summary, error) {
	return nil, nil
}

func (noContainers) Inspect(context.Context, string, bool) (containertypes.InspectResponse, error) {
	return containertypes.InspectResponse{}, errors.ErrUnsupported
}

func (noImages) List(context.Context) ([]image.Summary, error) { return nil, nil }

func (noNetworks) List(context.Context) ([]network.Inspect, error) { return nil, nil }

func (noNetworks) Health(context.Context) object.NetworkHealth { return object.NetworkHealth{} }

func (noLogs) TaskLogs(context.Context, *object.Task, logline.Query) iter.Seq2[logline.Line, error] {
	return func(func(logline.Line, error) bool) {}
}

type hostFacts struct{ name string }

func (h hostFacts) Info(context.Context) (system.Info, error) {
	return system.Info{Name: h.name, OSType: "linux"}, nil
}

func (hostFacts) Version(context.Context) (system.VersionResponse, error) {
	return system.VersionResponse{Version: "simulated", Os: "linux"}, nil
}

func (noImages) HoldersOf(string) (nodes []string, inRegistry bool) { return nil, false }

func (noImages) Complete() bool { return true }

func (noImages) History(context.Context, string) ([]image.HistoryResponseItem, error) {
	return nil, nil
}
