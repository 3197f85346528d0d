package buildkitapi

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/buildkit/session/filesync"
	"github.com/tonistiigi/fsutil"
	fstypes "github.com/tonistiigi/fsutil/types"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"skep/exec/buildspec"
)

// The builder keeps a copy of each folder that a client has sent as a build context. This file brings that copy up to
// date with BuildKit's file sync protocol (package fsutil), which transfers only the files that have changed.

// capabilityAttribute is the extended attribute with a file's capabilities. It is the only one that is kept.
const capabilityAttribute = "security.capability"

// Fetch updates the directory f.Dir from the client's folder. It does not use [filesync.FSSync], which writes by
// absolute paths: a symbolic link among an operator's files must not lead a write out of the directory.
func (c *client) Fetch(ctx context.Context, f buildspec.Fetch) error {
	count, end := c.progress.transfer(f)
	err := updateOrRefill(ctx, f.Dir, func() error { return c.receive(ctx, f, count) })
	end(err)
	if err != nil {
		return fmt.Errorf("load %s from the client: %w", f.Folder, err)
	}
	return nil
}

// updateOrRefill runs a transfer into dir. If that fails and dir had files, it empties dir and runs the transfer again.
// That loses nothing, because the client sends all files again.
//
// fsutil has a bug if the client has deleted two adjacent directories: it removes the second, and then fails to find
// its files. The error does not identify that case, because fsutil returns that of whichever goroutine ends first,
// which may be one that the failure has cancelled.
func updateOrRefill(ctx context.Context, dir string, transfer func() error) error {
	before, _ := os.ReadDir(dir) // the transfer reports a directory that cannot be read
	err := transfer()
	if err == nil || len(before) == 0 || ctx.Err() != nil {
		return err
	}
	if err = removeEntries(dir); err != nil {
		return err
	}
	return transfer()
}

// removeEntries empties a directory. It keeps the directory itself, which the builder holds open.
func removeEntries(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
	}
	return err
}

// receive runs one transfer into f.Dir. count is called with the number of bytes so far.
func (c *client) receive(ctx context.Context, f buildspec.Fetch, count func(bytes int, last bool)) error {
	s, err := c.sessionWith(ctx, f.Folder)
	if err != nil {
		return err
	}
	dir, err := os.OpenRoot(f.Dir)
	if err != nil {
		return err
	}
	root := &listedRoot{Root: fsutil.NewRoot(dir)}
	defer root.Close()
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(ctx, selection(f)))
	defer cancel()
	stream, err := filesync.NewFileSyncClient(s.Conn()).DiffCopy(ctx, grpc.ForceCodec(packetCodec{}))
	if err != nil {
		return err
	}
	// As in the tar archive of a classic build, the files belong to root, and keep no attributes but their capabilities.
	capabilities := map[string][]byte{}
	adapt := func(name string, file *fstypes.Stat) bool {
		if value := file.GetXattrs()[capabilityAttribute]; value != nil {
			capabilities[name] = value
		}
		file.Uid, file.Gid, file.Xattrs = 0, 0, nil
		return true
	}
	err = fsutil.ReceiveRoot(ctx, &checkedStream{ClientStream: stream, announce: f.Announce}, root, fsutil.ReceiveOpt{Filter: adapt, ProgressCb: count})
	if err != nil {
		return err
	}
	for name, value := range capabilities { // last, because a write removes them
		err = errors.Join(err, root.LSetxattr(name, capabilityAttribute, value, 0))
	}
	return errors.Join(err, stream.CloseSend())
}

// selection returns the headers that tell the client which files to send.
func selection(f buildspec.Fetch) metadata.MD {
	headers := metadata.MD{}
	add := func(key string, values []string) {
		for _, value := range values {
			headers.Append(key, url.QueryEscape(value))
		}
		headers.Set(key+"-encoded", "1")
	}
	add("dir-name", []string{f.Folder})
	add("exclude-patterns", f.Ignored)
	if !slices.Contains(f.Paths, ".") {
		add("followpaths", f.Paths)
	}
	return headers
}

// packetCodec is a gRPC codec that allows any bytes in file names. The standard one refuses names that are not UTF-8.
type packetCodec struct{}

func (packetCodec) Name() string                       { return "proto" }
func (packetCodec) Marshal(m any) ([]byte, error)      { return m.(*fstypes.Packet).MarshalVT() }
func (packetCodec) Unmarshal(data []byte, m any) error { return m.(*fstypes.Packet).UnmarshalVT(data) }

// checkedStream guards against a faulty client. The client lists its files in STAT packets, and ends the list with an
// empty one. A further STAT packet would make fsutil panic in a goroutine of its own, which nothing could recover.
type checkedStream struct {
	grpc.ClientStream
	// listed is set once the list has ended.
	listed   bool
	announce func(bytes int64) error
}

func (s *checkedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	p, _ := m.(*fstypes.Packet)
	if err == nil && s.announce != nil {
		err = s.announce(int64(len(p.GetData())))
	}
	if err != nil || p.GetType() != fstypes.PACKET_STAT {
		return err
	}
	if s.listed {
		return errors.New("protocol error: the client sent another file entry after the end of its file list")
	}
	s.listed = p.GetStat() == nil
	return nil
}
