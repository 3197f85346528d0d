// SPDX-License-Identifier: Apache-2.0

// Package kernel loads the kernel modules that a node's networks need, and reports which features the kernel does not
// support.
//
// Most kernels load a module when it is first needed, by the program modprobe, which a minimal image may not have. So
// the modules are loaded when the node starts. A kernel may have everything built in, without modules. So each feature
// is tested by using it, in a temporary namespace.
//
// A node runs without the missing features. For example, without VXLAN it still runs every container that is not on an
// overlay network.
package kernel

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"skep/net/modules"
)

// Lack is a part that the kernel does not have.
type Lack struct {
	// Part is the name of the part, and Without says what does not work without it.
	Part, Without string
	// Err is the kernel's error, with that of loading the modules.
	Err error
}

// String describes the missing part to an operator, in one line.
func (l Lack) String() string {
	return fmt.Sprintf("this kernel does not support %s: %s (%s)", l.Part, l.Without, strings.ReplaceAll(l.Err.Error(), "\n", "; "))
}

// Prepare loads the modules of a node's own networks and returns the missing parts, the most
// important first. It is called before anything of them is made. A missing part is no
// error here: what needs it fails later.
func Prepare(ctx context.Context) []Lack { return prepare(ctx, localParts()) }

// PrepareSwarm does the same for the parts that only a swarm's networks need. On a slow processor
// that takes seconds, most of them for the random generator of IPsec.
func PrepareSwarm(ctx context.Context) []Lack { return prepare(ctx, swarmParts()) }

func prepare(ctx context.Context, parts []part) []Lack {
	var lacks []Lack
	var batch modules.Batch
	for _, p := range parts {
		loadErr := batch.Load(p.modules...)
		// Not every kernel has these.
		_ = batch.Load(p.optional...)
		if err := p.try(ctx); err != nil {
			lacks = append(lacks, Lack{Part: p.name, Without: p.without, Err: errors.Join(err, loadErr)})
		}
	}
	return lacks
}

// Modules returns the modules that a kernel needs if it has nothing of this built in.
func Modules() []string {
	var all []string
	for _, p := range append(localParts(), swarmParts()...) {
		all = append(all, p.modules...)
	}
	return all
}
