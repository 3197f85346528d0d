package fileaccess

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"skep/exec/filetree"
	"skep/exec/volumes"
)

// A volume is updated between the end of one task and the start of the next, while the service is down. So all that
// takes time for each file of the folder is done earlier, as a plan. To make a plan only reads, and a plan is only in
// memory: one that is never used, or lost in a crash, leaves nothing behind.

// planWait limits how long a plan waits for a volume that is busy, for example with a move.
const planWait = 5 * time.Second

// plan is what an update will do, unless the volume changes first.
type plan struct {
	version string
	// packed is the archive of the version, own describes it, and manifest is own in its stored form.
	packed, manifest []byte
	own              filetree.Manifest
	index            filetree.Index
	// given is the volume's version. base describes that, and stored is its manifest's file, or nil if the node has none.
	given  filetree.State
	base   filetree.Manifest
	stored []byte
	// begun are the versions of the volume's unfinished updates.
	begun []string
	// next is own with the inherited files.
	next      filetree.Manifest
	inherited []string
	expected  filetree.Change
	// excerpt is an archive with all directories of the version, and with the files that staged has the sums of.
	excerpt []byte
	staged  map[string]string
	// unmarked are the files of base that have no record that they were sent, because a task has replaced them or an
	// earlier release of Skep has sent them. Ignored files are not among them, because they may have been left out.
	unmarked []string
}

// Prepare does the slow part of [Files.Update] while tasks still use the volume, and changes nothing. The function that
// it returns does the rest, once. It has the same result as Update would have at that time.
func (f *Files) Prepare(ctx context.Context, g volumes.Grant, version string, packed []byte) func(context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, planWait)
	defer cancel()
	var p *plan
	_ = f.with(ctx, g.Name, false, func(v opened) (err error) { // without a plan the update makes one, and reports the error
		if !v.has(version) {
			p, err = v.plan(ctx, version, packed)
		}
		return err
	})
	return func(ctx context.Context) error { return f.update(ctx, g, version, packed, p) }
}

func (v opened) plan(ctx context.Context, version string, packed []byte) (_ *plan, err error) {
	p := &plan{version: version, packed: packed, given: v.given(), begun: v.begun(), staged: map[string]string{}}
	p.stored, _ = os.ReadFile(v.manifestPath(p.given.Given)) // before base reads it, so that a change in between shows
	if p.base, err = v.base(ctx, version); err != nil {
		return nil, err
	}
	var marks sync.WaitGroup
	defer marks.Wait()
	marks.Go(func() {
		ignored := p.base.Ignore.Matcher()
		p.unmarked = slices.DeleteFunc(unmarked(v.Root, maps.Keys(p.base.Sums)), func(name string) bool { return ignored(name, false) })
	})
	if err = p.read(v.index()); err != nil {
		return nil, fmt.Errorf("read the service's secrets: %w; deploy the service again with 'skep stack deploy'", err)
	}
	if p.next, p.inherited, err = v.withInherited(ctx, p.own, version); err != nil {
		return nil, err
	}
	p.expected = filetree.Merge(p.base, p.next, newView(v.Root))
	p.own.LeftOut = p.expected.LeftOut
	p.own.Spared = p.expected.Spared
	p.manifest = p.own.Encode()
	if slices.ContainsFunc(p.expected.Place, p.lacks) { // such as a file that is no longer ignored
		p.stageAll()
	}
	return p, nil
}

// read describes the archive, and takes the files that differ from the base for the excerpt.
func (p *plan) read(index filetree.Index) error {
	var isEdited func(name, sum string) bool
	if len(p.base.Sums) > 0 {
		isEdited = func(name, sum string) bool { return sum != p.base.Sums[name] }
	}
	scan, err := filetree.ScanTree(p.packed, p.version, index, isEdited)
	p.own, p.excerpt, p.index = scan.Manifest, scan.Edits, scan.Index
	if isEdited == nil {
		p.stageAll()
		return err
	}
	for name, sum := range p.own.Sums {
		if isEdited(name, sum) {
			p.staged[name] = sum
		}
	}
	return err
}

func (p *plan) stageAll() { p.excerpt, p.staged = p.packed, p.own.Sums }

// lacks reports whether the version has a file that the excerpt has not.
func (p *plan) lacks(name string) bool { return p.staged[name] != p.own.Sums[name] }

// holds reports whether a new plan would have the same edits as p.
func (v opened) holds(ctx context.Context, p *plan) bool {
	given := v.given()
	stored, err := os.ReadFile(v.manifestPath(given.Given))
	if err != nil || given.Given != p.given.Given || !given.Since.Equal(p.given.Since) || !bytes.Equal(stored, p.stored) || !slices.Equal(v.begun(), p.begun) {
		return false
	}
	next, inherited, err := v.withInherited(ctx, p.own, p.version)
	if err != nil || !slices.Equal(inherited, p.inherited) {
		return false
	}
	p.next.Sums = next.Sums // a task may have written to an inherited file, which is a link to one of the volume
	return reflect.DeepEqual(filetree.Merge(p.base, p.next, newView(v.Root)), p.expected)
}
