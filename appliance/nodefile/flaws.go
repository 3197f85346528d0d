package nodefile

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"skep/admin/problems"
	"skep/appliance/boot/initctl"
)

// Flaws records the parts of the node file that the node could not apply, and runs without.
type Flaws struct {
	// Unused returns why the node file is not used at all, or "".
	Unused func() string
	Logger *slog.Logger

	mu     sync.Mutex
	byPart map[string]error
}

// Note replaces the flaw of a part. err may be nil.
func (f *Flaws) Note(ctx context.Context, part string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.byPart[part]
	isNew := err != nil && (before == nil || before.Error() != err.Error())
	if isNew {
		f.Logger.ErrorContext(ctx, "could not apply part of the node file; running without that part", "err", err)
	}
	if f.byPart == nil {
		f.byPart = map[string]error{}
	}
	f.byPart[part] = err
}

// Err returns all flaws as one error, or nil.
func (f *Flaws) Err() (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, part := range slices.Sorted(maps.Keys(f.byPart)) {
		err = errors.Join(err, f.byPart[part])
	}
	return err
}

// Problems returns the problems of the node file. The first reason is a part of the sentence, for
// those who see only that: docker info and the machine's screen.
func (f *Flaws) Problems() (all []problems.Problem) {
	add := func(kind problems.Kind, reasons string) {
		lines := strings.Split(reasons, "\n")
		all = append(all, problems.New(kind, "", initctl.FileProblem, lines[0]).WithDetails(lines[1:]...).WithHint("skep node-file edit"))
	}
	if text := f.Unused(); text != "" {
		add(problems.NodeFileUnused, text)
	}
	if err := f.Err(); err != nil {
		add(problems.NodeFilePartial, err.Error())
	}
	return all
}

// Warnings returns them in the form of docker info, for a locked node.
func (f *Flaws) Warnings() []string {
	return problems.Warnings(problems.Facts{Own: problems.Brief(f.Problems())})
}
