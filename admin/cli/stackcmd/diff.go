package stackcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/redact"
)

func diffCommand(docker command.Cli) *cobra.Command {
	var in input
	var prune, showValues bool
	cmd := &cobra.Command{
		Use:   "diff [OPTIONS] STACK",
		Short: "Show what deploying a Compose file would change",
		Args:  dockercli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if strings.TrimSpace(args[0]) == "" {
				return fmt.Errorf("invalid stack name: %q", args[0])
			}
			req, warnings, err := in.request(cmd, docker, args[0])
			if err != nil {
				return err
			}
			req.Prune = prune
			var plan api.StackPlan
			err = apiclient.Post(cmd.Context(), docker.Client(), route(args[0], "plan"), req, &plan)
			if err != nil {
				return err
			}
			warn(docker, slices.Concat(warnings, plan.Warnings, plan.Withheld)...)
			printLines(docker.Out(), plan.Notes)
			printSteps(docker.Out(), plan.Steps, showValues)
			if in.hasBuilds {
				fmt.Fprintln(docker.Out(), "Services with a build section also change if the build produces a new image.")
			}
			return nil
		},
	}
	cmd.Flags().StringSliceP(filesFlag, "c", nil, `Path to a Compose file, or "-" to read from stdin`)
	in.addFlags(cmd)
	cmd.Flags().BoolVar(&prune, "prune", false, "Show the services that are no longer referenced as removed")
	cmd.Flags().BoolVar(&showValues, "show-values", false, "Show the values of variables and commands, which may contain passwords")
	return cmd
}

// request prints what the mounts become, and returns the request for a plan.
func (in *input) request(cmd *cobra.Command, docker command.Cli, name string) (req api.StackRequest, warnings []string, err error) {
	o, first, s, err := in.read(cmd, docker, name)
	if err != nil {
		return req, nil, err
	}
	for _, b := range first.Builds {
		if first.Specification { // a deploy builds only a project by default
			s.unbuilt = append(s.unbuilt, b.Image)
		}
	}
	p, err := s.prepare(cmd.Context(), o, inspectImages)
	if err != nil {
		return req, nil, err
	}
	printLines(docker.Out(), p.folders.Lines)
	warnings = slices.Concat(p.Warnings.OnceFirst().Texts(), p.folders.Withheld, p.folders.Remedies)
	in.hasBuilds = len(p.Builds) > 0
	for _, b := range p.Builds {
		if !slices.Contains(s.unbuilt, b.Image) {
			warnings = append(warnings, b.Place+": nothing is built for the comparison, which uses the existing image "+b.Image)
		}
	}
	req, err = p.request()
	req.Built = s.unbuilt
	return req, warnings, err
}

// printSteps prints the steps and their changes. It never prints a step's body, which has the data of a secret.
func printSteps(w io.Writer, steps []api.StackStep, showValues bool) {
	changes, hasHidden := 0, false
	for _, step := range steps {
		fmt.Fprintln(w, apiclient.Printable(fmt.Sprintf("%-6s %s %s", step.Action, step.Kind, step.Name)))
		for _, c := range step.Changes {
			if !showValues && redact.IsHidden(c.Field) { // the output often goes to the log of a CI job
				c, hasHidden = withoutValues(c), true
			}
			fmt.Fprintln(w, "  "+apiclient.Printable(strings.ReplaceAll(describe(c), "\n", `\n`)))
		}
		if step.Action != api.StepKeep {
			changes++
		}
	}
	if changes == 0 {
		fmt.Fprintln(w, "Nothing changes.")
	} else {
		fmt.Fprintln(w, english.Plural(changes, "change", "")+".")
	}
	if hasHidden {
		fmt.Fprintln(w, "To see the hidden values, add --show-values.")
	}
}

func withoutValues(c api.StackChange) api.StackChange {
	if c.From != "" {
		c.From = redact.Hidden
	}
	if c.To != "" {
		c.To = redact.Hidden
	}
	return c
}

func printLines(w io.Writer, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, apiclient.Printable(line))
	}
}

// fieldOf returns the name of a changed field, without what nearly all have in common.
func fieldOf(c api.StackChange) string {
	field := strings.TrimPrefix(c.Field, "TaskTemplate.")
	if !strings.HasPrefix(field, "ContainerSpec.Labels") { // the service has labels, too
		field = strings.TrimPrefix(field, "ContainerSpec.")
	}
	return field
}

func describe(c api.StackChange) string {
	field := fieldOf(c)
	switch {
	case c.From == "":
		return "+ " + field + ": " + c.To
	case c.To == "":
		return "- " + field + ": " + c.From
	}
	return "~ " + field + ": " + c.From + " -> " + c.To
}
