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

// This file serves "docker buildx du" and "docker builder prune" through BuildKit's service Control. It translates
// between BuildKit's requests and records, and the build cache of the node's own builder.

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

// Prune removes the selected records from the build cache, and streams those that were removed.
func (c *controller) Prune(req *control.PruneRequest, stream grpc.ServerStreamingServer[control.UsageRecord]) error {
	ctx := stream.Context()
	selects, err := selector(req.GetFilter(), time.Duration(req.GetKeepDuration()))
	if err != nil {
		return err
	}
	if err = admin.RecordCall(ctx, "prune", ""); err != nil {
		return err
	}
	// The builder reports only the IDs that it has removed, and the client wants the whole records.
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

// selector returns a predicate for the records that match the filters, which have containerd's syntax, and that have
// not been used for the duration unused.
func selector(texts []string, unused time.Duration) (func(buildtypes.CacheRecord) bool, error) {
	filter, err := filters.ParseAll(texts...)
	if err != nil {
		return nil, httpapi.Invalid("invalid filter: %v", err)
	}
	// Refuse unknown keys. A parsed filter cannot list its keys, so match it against a dummy that sees each lookup.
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
			// A filter without a value, such as "inuse", tests for presence, so a false flag counts as absent.
			value := fields[key[0]]
			return value, value != "" && value != "false"
		}))
	}, err
}

// fieldsOf returns the fields of a record that a filter can test.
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
