package replica

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// A member's address is its node's ID, and a later member on the same node has the
// same address. Raft takes a reply from there for the former member's: a candidate
// or leader that missed the change would count it, and could form a majority of the
// old group with a new, empty member. So requests name the member that they are for,
// in a field that Raft no longer uses.

var errAnother = errors.New("this request is addressed to a different Raft member ID on this node")

// addressee returns that field of a request, or nil.
//
//nolint:staticcheck // it is free because it is deprecated
func addressee(command any) *[]byte {
	switch req := command.(type) {
	case *raft.AppendEntriesRequest:
		return &req.Leader
	case *raft.InstallSnapshotRequest:
		return &req.Leader
	case *raft.RequestVoteRequest:
		return &req.Candidate
	}
	return nil
}

// meant reports whether a request is for the member with this ID. Older versions
// name no member and have the sender's address in that field: these requests are
// accepted.
func meant(id string, command any) bool {
	to := addressee(command)
	if to == nil || len(*to) == 0 || string(*to) == id {
		return true
	}
	from, ok := command.(raft.WithRPCHeader)
	return ok && bytes.Equal(*to, from.GetRPCHeader().Addr)
}

// refuseAnother refuses a request for another member. It returns false for all
// others.
func refuseAnother(id string, rpc raft.RPC) bool {
	if meant(id, rpc.Command) {
		return false
	}
	err := errAnother
	if rpc.Reader != nil { // or the rest would be taken for the next request
		if _, copyErr := io.Copy(io.Discard, rpc.Reader); copyErr != nil {
			err = fmt.Errorf("%w: %w", err, copyErr)
		}
	}
	rpc.RespChan <- raft.RPCResponse{Error: err}
	return true
}
