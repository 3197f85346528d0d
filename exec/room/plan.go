package room

import (
	"context"
	"time"
)

// Kind is a kind of spare data. The kinds are in the order in which they are deleted, the cheapest loss first.
type Kind int

// The kinds.
const (
	BuildCache Kind = iota
	// OldBuild is a built image that has no tag of the user's, and that no service or release names.
	OldBuild
	// PulledImage is an unused image that a registry or another node has.
	PulledImage
	// TaskLayer is the writable layer of a finished task. No task uses it again, but it cannot be made again either.
	TaskLayer
	// ReleaseImage is an image of an old release or of ended tasks, but not the target of the next rollback.
	ReleaseImage
	// OldLog is the log of a task whose container was removed, or an older file of a container's log.
	OldLog
	// Base is the second tree by which a standby's earlier states outlast a failover.
	Base
	EarlierState
	// LastState is the newest earlier state of a copy. A group of volumes may need it for a common instant.
	LastState
	// Mirror is the second tree of a volume's home, without which it gets no copies and no backups.
	Mirror
)

func (k Kind) String() string {
	return [...]string{
		"build cache", "old build", "pulled image", "writable layer of a finished task", "image of an old release", "old log",
		"base of earlier states", "earlier state", "last earlier state", "mirror",
	}[k]
}

const (
	// grace lets a pull be followed by its container, and a build by its deploy.
	grace = 2 * time.Minute
	// idle is the time after which a cache or an image that can be had again is probably not missed.
	idle = 24 * time.Hour
)

// Spare is data that a node can do without.
type Spare struct {
	Kind Kind
	// Name is that of its image, task or volume.
	Name string
	// Dir is the directory of an earlier state or a mirror.
	Dir string
	// Used is when it was last used. It matters up to [PulledImage].
	Used time.Time
	// Delivered is set for an image that has had the use for which it was built.
	Delivered bool
	// Busy is set while a build uses it.
	Busy bool
	// Size is what it frees once the spares before it are gone. Where that takes a walk through many files, it is
	// zero and Measure is set.
	Size    int64
	Measure func(context.Context) int64
	// Files is how many inodes it frees, or zero if that is unknown.
	Files int64
	// Surplus is set if it is beyond a limit of its source, and so goes however much room there is.
	Surplus bool
	// Drop deletes it. It returns [ErrKept] if it has become needed meanwhile.
	Drop func(context.Context) error
}

// Demand is a request for room. Its zero value for Free stands for the node's own tidying.
type Demand struct {
	// Free is how many bytes must be free.
	Free int64
	// UpTo is the dearest kind that may be deleted for that.
	UpTo Kind
	// First names the spare that goes before the others of its kind.
	First string
	// Except has the directories of the spares that the caller needs.
	Except []string
}

// mark returns the free space below which a spare is deleted.
func (s Spare) mark(space Space, now time.Time) int64 {
	switch {
	case s.Kind >= LastState:
		return space.Floor() // they protect data, and give way only to the tasks themselves
	case s.Kind <= PulledImage && now.Sub(s.Used) > idle:
		return space.comfort()
	}
	return space.Margin()
}

func (s Spare) inGrace(now time.Time) bool {
	awaitsUse := s.Kind == PulledImage || s.Kind == OldBuild && !s.Delivered
	return s.Busy || awaitsUse && now.Sub(s.Used).Abs() < grace
}

// Next returns the index of the spare to delete next, or -1. spares are those of one disk, ordered by kind.
func Next(spares []Spare, space Space, d Demand, now time.Time) int {
	var bytes, files, count [Mirror + 1]int64
	for _, s := range spares {
		bytes[s.Kind] += s.Size
		files[s.Kind] += s.Files
		count[s.Kind]++
	}
	free := space.usable()
	canWait := free >= max(d.Free, space.Reserve())
	for i, s := range spares {
		// On a disk that is full of other things, the last few logs are worth more than their room.
		isTrifle := s.Measure == nil && space.isTrifle(bytes[s.Kind], files[s.Kind])
		// One large file frees nothing if only inodes are short, and others of its kind have far more.
		hasFewFiles := s.Files > 0 && s.Files < files[s.Kind]/count[s.Kind]/10
		isTrifle = isTrifle || hasFewFiles && space.Free >= max(d.Free, s.mark(space, now))
		switch {
		case s.Kind > d.UpTo:
			return -1
		case s.inGrace(now):
			// The build that has a busy one is stopped at the reserve, and then gives it up.
			isGivenUp := s.Busy && d.Free == 0 && free >= space.Floor()
			if canWait || isGivenUp {
				free += s.Size // it can go in a moment, so nothing dearer goes in its place
			}
		case s.Surplus, !isTrifle && free < max(d.Free, s.mark(space, now)):
			return i
		}
	}
	return -1
}
