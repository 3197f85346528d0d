package builder

import (
	"bytes"
	"cmp"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/platforms"
	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/linter"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/buildspec"
	"skep/store/plaintext"
)

// plan is a Dockerfile with the stages to build.
type plan struct {
	escape rune
	// global are the arguments before the first FROM.
	global variables
	// stages have BaseName and Platform expanded.
	stages []instructions.Stage
	// order are the stages that the target needs; the target is the last.
	order []int
	// wantsChecks is set if a directive asks more of BuildKit's checks than to skip some.
	wantsChecks bool
}

// newPlan reads a Dockerfile. A context replaces the stage of its name.
func newPlan(text []byte, req *buildspec.Build, contexts namedContexts) (*plan, error) {
	text = plaintext.Normalize(text)
	if syntax, _, _, ok := parser.DetectSyntax(text); ok && !buildspec.IsDockerfileSyntax(syntax) {
		return nil, needsBuildKit("# syntax=" + syntax)
	}
	parsed, err := parser.Parse(bytes.NewReader(text))
	if err != nil {
		return nil, invalid("dockerfile parse error: %w", err)
	}
	stages, args, err := instructions.Parse(parsed.AST, nil)
	if err != nil {
		return nil, invalid("%w", err)
	}
	if len(stages) == 0 {
		return nil, invalid("the Dockerfile has no FROM")
	}
	p := &plan{escape: parsed.EscapeToken, global: builtinArgs(cmp.Or(req.Target, stages[len(stages)-1].Name, "default"), req.Args), stages: stages}
	if options, _, _, ok := parser.ParseDirective("check", text); ok {
		checks, parseErr := linter.ParseLintOptions(options)
		p.wantsChecks = parseErr != nil || checks.ReturnAsError || checks.ExperimentalAll || len(checks.ExperimentalRules) > 0
	}
	if err = p.expand(args, req.Args); err != nil {
		return nil, invalid("%w", err)
	}
	for i, s := range stages {
		if _, replaced := contexts.find(s.Name); replaced {
			stages[i] = instructions.Stage{Name: s.Name, BaseName: s.Name, SourceCode: "FROM " + s.Name, Location: s.Location}
		}
	}
	target := len(stages) - 1
	if req.Target != "" {
		if target = stageNamed(stages, req.Target); target < 0 {
			return nil, invalid("target stage %q could not be found", req.Target)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(req.Labels)) {
		stages[target].AddCommand(instructions.NewLabelCommand(key, req.Labels[key], true))
	}
	return p, p.need(target, nil)
}

// expand sets the global arguments and replaces them in FROM.
func (p *plan) expand(args []instructions.ArgCommand, given map[string]*string) (err error) {
	expand := p.global.expander(shell.NewLex(p.escape))
	for _, c := range args {
		for _, arg := range c.Args {
			if value := given[arg.Key]; value != nil {
				p.global[arg.Key] = *value
			} else if arg.Value != nil {
				if p.global[arg.Key], err = expand(*arg.Value); err != nil {
					return err
				}
			}
		}
	}
	for i := range p.stages {
		for _, word := range []*string{&p.stages[i].BaseName, &p.stages[i].Platform} {
			if *word, err = expand(*word); err != nil {
				return err
			}
		}
	}
	return nil
}

// need adds a stage to the order, after those that it uses. waiting are the stages that use it.
func (p *plan) need(stage int, waiting []int) error {
	if slices.Contains(waiting, stage) {
		return p.circular(stage)
	}
	if slices.Contains(p.order, stage) {
		return nil
	}
	used := []int{p.base(stage)}
	for _, c := range p.stages[stage].Commands {
		switch c := c.(type) {
		case *instructions.CopyCommand:
			used = append(used, p.find(c.From))
		case *instructions.RunCommand:
			for _, m := range instructions.GetMounts(c) {
				used = append(used, p.find(m.From))
			}
		}
	}
	slices.Sort(used)
	for _, other := range used {
		if other < 0 {
			continue
		}
		if err := p.need(other, append(waiting, stage)); err != nil {
			return err
		}
	}
	p.order = append(p.order, stage)
	return nil
}

func (p *plan) circular(stage int) error {
	return invalid("circular dependency: the stage %q uses itself", p.stages[stage].SourceCode)
}

// base returns the earlier stage that a stage begins with, or -1.
func (p *plan) base(stage int) int { return stageNamed(p.stages[:stage], p.stages[stage].BaseName) }

// find returns the stage of a name or number in --from, or -1.
func (p *plan) find(from string) int {
	if n, err := strconv.Atoi(from); err == nil && n >= 0 && n < len(p.stages) {
		return n
	}
	return stageNamed(p.stages, from)
}

// stageNamed returns the last stage with a name, or -1.
func stageNamed(stages []instructions.Stage, name string) int {
	for i, s := range slices.Backward(stages) {
		if name != "" && strings.EqualFold(s.Name, name) {
			return i
		}
	}
	return -1
}

// steps returns the number of instructions to build.
func (p *plan) steps() (n int) {
	for _, i := range p.order {
		n += 1 + len(p.stages[i].Commands)
	}
	return n
}

func thisPlatform() ocispec.Platform {
	return ocispec.Platform{OS: "linux", Architecture: runtime.GOARCH}
}

// builtinArgs returns the arguments that every Dockerfile has. The request may override them.
func builtinArgs(target string, given map[string]*string) variables {
	v, p := variables{"TARGETSTAGE": target}, thisPlatform()
	for _, side := range []string{"BUILD", "TARGET"} {
		maps.Copy(v, variables{
			side + "PLATFORM": platforms.Format(p), side + "OS": p.OS, side + "OSVERSION": "", side + "ARCH": p.Architecture, side + "VARIANT": "",
		})
	}
	for name := range v {
		if value := given[name]; value != nil {
			v[name] = *value
		}
	}
	return v
}

// checkPlatform refuses a platform that is given and not this node's.
func checkPlatform(text string) error {
	if text == "" {
		return nil
	}
	p, err := platforms.Parse(text)
	if err != nil {
		return invalid("invalid platform: %w", err)
	}
	if !platforms.OnlyStrict(thisPlatform()).Match(p) {
		return needsBuildKit("building for " + text + " on " + platforms.Format(thisPlatform()))
	}
	return nil
}
