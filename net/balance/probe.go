// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"skep/net/link"
	"skep/net/nft"
)

// Probe returns the mode that [Auto] chooses on this kernel. If that is not IPVS,
// reason says why. The first call tries the modes in a temporary network namespace;
// the others return its result.
func Probe(ctx context.Context) (mode Mode, reason string, err error) {
	if err := ctx.Err(); err != nil {
		return "", "", fmt.Errorf("probe the kernel: %w", context.Cause(ctx))
	}
	r := probe()
	return r.mode, r.reason, r.err
}

type probeResult struct {
	mode   Mode
	reason string
	err    error
}

// probe runs once, since a kernel does not change.
var probe = sync.OnceValue(func() probeResult { //nolint:gochecknoglobals // a property of the kernel
	ipvsErr := link.WithinNew(tryIPVS)
	if ipvsErr == nil {
		return probeResult{mode: IPVS}
	}
	if err := link.WithinNew(tryNFT); err != nil {
		return probeResult{err: fmt.Errorf("this kernel does not support load balancing: %w", errors.Join(ipvsErr, err))}
	}
	return probeResult{mode: NFT, reason: ipvsErr.Error()}
})

// tryNFT writes a table with every kind of statement that planNFT uses.
func tryNFT() error {
	a := netip.IPv4Unspecified()
	services := []service{
		{key: key{a, 6, 1}, live: []nft.Target{{Address: a, Port: 1}, {Address: a, Port: 2}}},
		{key: key{a, 6, 2}},
	}
	conn, err := nft.Open()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return conn.Replace(planNFT(Config{Table: "probe", Where: Forwarded, Device: "lo"}, services))
}
