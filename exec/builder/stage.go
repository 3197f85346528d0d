package builder

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"

	"skep/exec/buildspec"
	"skep/exec/runspec"
	"skep/exec/taskerr"
)

// stage is a stage that is being built.
type stage struct {
	*job
	settings
	noCache bool
}

// stage returns a stage, and builds it if that has not happened. The plan has no place for one
// that only ONBUILD instructions use.
func (j *job) stage(ctx context.Context, i int) (*stage, error) {
	if s, begun := j.built[i]; s != nil {
		return s, nil
	} else if begun {
		return nil, j.plan.circular(i)
	}
	j.built[i] = nil
	if !slices.Contains(j.plan.order, i) {
		j.plan.order = append(j.plan.order, i) // for the number of steps
	}
	s, err := j.buildStage(ctx, i)
	j.built[i] = s
	return s, err
}

func (j *job) buildStage(ctx context.Context, i int) (*stage, error) {
	from := j.plan.stages[i]
	s := &stage{job: j, settings: settings{escape: j.plan.escape, args: variables{}}}
	s.noCache = j.req.NoCache || j.req.Session != nil && slices.ContainsFunc(j.req.Session.NoCacheStages, func(name string) bool {
		return strings.EqualFold(name, from.Name)
	})
	j.announce(from.SourceCode)
	if err := s.begin(ctx, i); err != nil {
		return nil, j.locate(from.Location, err)
	}
	j.tell(buildspec.StepEnded, s.image.ID().String())
	for _, c := range from.Commands {
		j.announce(c)
		if err := s.execute(ctx, c); err != nil {
			return nil, j.locate(c.Location(), err)
		}
		j.tell(buildspec.StepEnded, s.image.ID().String())
	}
	return s, nil
}

// locate adds the line of the Dockerfile to an error. That of a failed command keeps Docker's text.
func (j *job) locate(at []parser.Range, err error) error {
	if _, exited := errors.AsType[*taskerr.ExitError](err); exited || len(at) == 0 {
		return err
	}
	return fmt.Errorf("%s:%d: %w", j.req.Dockerfile, at[0].Start.Line, err)
}

// begin executes FROM, and the ONBUILD instructions of its image.
func (s *stage) begin(ctx context.Context, i int) (err error) {
	from := s.plan.stages[i]
	if from.BaseName == "" {
		return invalid("the image name after FROM is empty; set its ARG to a value before the first FROM")
	}
	if err = checkPlatform(from.Platform); err != nil {
		return err
	}
	if err = s.inherit(ctx, i); err != nil {
		return err
	}
	s.image = s.image.Clone()
	if _, ok := s.environment()["PATH"]; !ok {
		s.setEnv("PATH", runspec.DefaultPath)
	}
	triggers, err := parseInstructions(s.image.Config.OnBuild)
	if err != nil {
		return fmt.Errorf("ONBUILD of %s: %w", from.BaseName, err)
	}
	s.image.Config.OnBuild = nil
	for _, c := range triggers {
		s.tell(buildspec.TriggerBegan, fmt.Sprint(c))
		if err = s.execute(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// inherit takes the image that a stage begins with, and the arguments of an earlier stage that
// its ENV does not have.
func (s *stage) inherit(ctx context.Context, i int) (err error) {
	if s.plan.base(i) < 0 {
		s.image, err = s.openBase(ctx, s.plan.stages[i].BaseName)
		return err
	}
	parent, err := s.stage(ctx, s.plan.base(i))
	if err != nil {
		return err
	}
	s.image, s.args = parent.image, maps.Clone(parent.args)
	for name := range s.environment() {
		delete(s.args, name)
	}
	return nil
}

// execute executes one instruction.
func (s *stage) execute(ctx context.Context, command instructions.Command) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	line, err := s.expand(command)
	if err != nil {
		return err
	}
	s.used.addCommand(command)
	switch c := command.(type) {
	case *instructions.RunCommand:
		return s.run(ctx, line, c)
	case *instructions.CopyCommand:
		return s.copy(ctx, line, c)
	case *instructions.AddCommand:
		return s.add(ctx, line, c)
	case *instructions.WorkdirCommand:
		return s.workdir(ctx, line, c)
	case *instructions.ArgCommand:
		if err = s.declare(c); err != nil {
			return err
		}
		return s.addStep(ctx, c.String(), nil)
	}
	if err = s.apply(command); err != nil {
		return err
	}
	return s.addStep(ctx, line, nil)
}

// declare executes ARG. The value is that of the request, or the default, or the global one. A
// default sees the arguments before it in the same instruction.
func (s *stage) declare(c *instructions.ArgCommand) error {
	for _, arg := range c.Args {
		s.declared[arg.Key] = true
		switch global, isGlobal := s.plan.global[arg.Key]; {
		case s.req.Args[arg.Key] != nil:
			s.args[arg.Key] = *s.req.Args[arg.Key]
		case arg.Value != nil:
			value, err := s.scope().expander(shell.NewLex(s.escape))(*arg.Value)
			if err != nil {
				return invalid("%w", err)
			}
			s.args[arg.Key] = value
		case isGlobal:
			s.args[arg.Key] = global
		}
	}
	return nil
}
