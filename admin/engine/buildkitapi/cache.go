package buildkitapi

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/containerd/v2/pkg/filters"
	control "github.com/moby/buildkit/api/services/control"
	buildtypes "github.com/moby/moby/api/types/build"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/exec/buildspec"
)

// DiskUsage answers buildx du.
func (c *controller) DiskUsage(ctx context.Context, req *control.DiskUsageRequest) (*control.DiskUsageResponse, error) {
	selects, err := selector(req.GetFilter(), time.Duration(req.GetAgeLimit()))
	if err != nil {
		return nil, err
	}
	reply := &control.DiskUsageResponse{}
	for _, r := range c.Builder.CacheUsage(ctx) {
		if selects(r) {
			reply.Record = append(reply.Record, usageRecord(r))
		}
	}
	return reply, nil
}

// Prune answers builder prune.
func (c *controller) Prune(req *control.PruneRequest, stream grpc.ServerStreamingServer[control.UsageRecord]) error {
	ctx := stream.Context()
	selects, err := selector(req.GetFilter(), time.Duration(req.GetKeepDuration()))
	if err != nil {
		return err
	}
	if err = admin.RecordCall(ctx, "prune", ""); err != nil {
		return err
	}
	before := c.Builder.CacheUsage(ctx)
	report, err := c.Builder.PruneCache(ctx, buildspec.Prune{
		All: req.GetAll(), Keep: func(r buildtypes.CacheRecord) bool { return !selects(r) },
		Reserved: req.GetReservedSpace(), MaxUsed: req.GetMaxUsedSpace(), MinFree: req.GetMinFreeSpace(),
	})
	for _, r := range before {
		if err == nil && slices.Contains(report.CachesDeleted, r.ID) {
			err = stream.Send(usageRecord(r))
		}
	}
	return err
}

// selector returns a test for the records that match the filters, and have been unused for a time.
func selector(texts []string, unused time.Duration) (func(buildtypes.CacheRecord) bool, error) {
	filter, err := filters.ParseAll(texts...)
	if err != nil {
		return nil, httpapi.Invalid("invalid filter: %v", err)
	}
	// A filter shows its keys only by asking for them.
	filter.Match(filters.AdapterFunc(func(key []string) (string, bool) {
		if _, known := fieldsOf(buildtypes.CacheRecord{})[key[0]]; !known {
			err = httpapi.Invalid("invalid filter %q: want until, id, type, description, inuse, shared or private", key[0])
		}
		return "", false
	}))
	now := time.Now()
	return func(r buildtypes.CacheRecord) bool {
		fields := fieldsOf(r)
		return now.Sub(*r.LastUsedAt) >= unused && filter.Match(filters.AdapterFunc(func(key []string) (string, bool) {
			return fields[key[0]], fields[key[0]] != "" && fields[key[0]] != "false"
		}))
	}, err
}

func fieldsOf(r buildtypes.CacheRecord) map[string]string {
	return map[string]string{
		"id": r.ID, "type": r.Type, "description": r.Description,
		"inuse": strconv.FormatBool(r.InUse), "shared": strconv.FormatBool(r.Shared), "private": strconv.FormatBool(!r.Shared),
	}
}

func usageRecord(r buildtypes.CacheRecord) *control.UsageRecord {
	return &control.UsageRecord{
		ID: r.ID, InUse: r.InUse, Shared: r.Shared, Size: r.Size, RecordType: r.Type, Description: valid(r.Description),
		CreatedAt: timestamppb.New(r.CreatedAt), LastUsedAt: timestamppb.New(*r.LastUsedAt), UsageCount: int64(r.UsageCount),
	}
}
