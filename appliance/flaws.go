package appliance

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"skep/admin/problems"
	"skep/appliance/boot/findings"
)

// flaws are what the node file asks for and the node runs without. They do not end the node,
// because its API is the way to correct them.
type flaws struct {
	// configuring is held during [node.Configure].
	configuring sync.Mutex

	mu     sync.Mutex
	byPart map[string]error
}

// noteFlaw replaces the flaw of a part. err may be nil.
func (n *node) noteFlaw(ctx context.Context, part string, err error) {
	f := &n.flaws
	f.mu.Lock()
	defer f.mu.Unlock()
	if before := f.byPart[part]; err != nil && (before == nil || before.Error() != err.Error()) {
		n.logger.ErrorContext(ctx, "running without a part of the node file", "err", err)
	}
	if f.byPart == nil {
		f.byPart = map[string]error{}
	}
	f.byPart[part] = err
}

func (f *flaws) all() (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, part := range slices.Sorted(maps.Keys(f.byPart)) {
		err = errors.Join(err, f.byPart[part])
	}
	return err
}

// fileProblems returns the problems of the node file. The first reason is a part of the sentence, for
// those who see only that: docker info and the machine's screen.
func (n *node) fileProblems() (all []problems.Problem) {
	add := func(what, reasons string) {
		lines := strings.Split(reasons, "\n")
		all = append(all, problems.Problem{What: findings.FileProblem + what + ": " + lines[0], Details: lines[1:], Hint: "skep node-file edit"})
	}
	if text := n.file.Problem(); text != "" {
		add("is not used", text)
	}
	if err := n.flaws.all(); err != nil {
		add("is followed only in part", err.Error())
	}
	return all
}

// fileWarnings returns them in the form of docker info, for a locked node.
func (n *node) fileWarnings() []string {
	return problems.Warnings(problems.Facts{Machine: problems.Machine{System: n.fileProblems()}})
}
