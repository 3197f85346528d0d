// Package folders uploads the files that a Compose project mounts, such as ./conf or ./data. Under Docker Compose these
// are bind mounts, but the nodes of a swarm cannot read the user's disk.
//
// The package inspects the checkout and the nodes, lets package mounts decide what each mount becomes, and then does
// the work. Read-only files are packed into secrets, and each node unpacks them for its tasks; the code says that such
// files "travel" with the stack. A directory that services write to is copied to a swarm volume. Later changes to it
// are also sent as secrets, and the volume's home node applies them when a task starts.
//
// [Prepare] only reads. [Plan.Send] is called before the release is submitted, and changes no service. In names,
// "here" means the machine that runs the command.
package folders

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/admin/mounts"
	"skep/admin/release"
	"skep/store/object"
	"skep/store/warning"
)

// Project is a Compose project on this machine.
type Project struct {
	*compose.Project
	Checkout mounts.Checkout
	// Known has the stack's services and decisions. It is nil for a server that cannot take folders.
	Known *api.StackSwarm
	// AllowEmpty lets a service start without the data or the files that it has now.
	AllowEmpty bool
}

// Plan is what a deploy has to send for the mounts of a project. The zero Plan sends nothing.
type Plan struct {
	// Lines has a line for each mount, and News those that are newly decided or edited.
	Lines, News []string
	// Withheld has a sentence for each folder whose edits do not arrive, and Remedies say what to do about them.
	Withheld, Remedies []string
	Decisions          []object.MountDecision

	client  client.APIClient
	swarm   *mounts.Swarm
	mounts  mounts.Plan
	volumes []*volume
	parts   parts
	// behind has the sources of the bind mounts whose nodes lack edits.
	behind []string
	// bindRemedies are for [Plan.Explain].
	bindRemedies map[string]string
	// isRolledBack asks the server, see [endsWithRollback].
	isRolledBack func() bool
}

// Prepare makes the plan for a project, and rewrites the project by it.
func Prepare(ctx context.Context, c client.APIClient, project Project) (*Plan, error) {
	in := mounts.Input{Project: project.Project, Checkout: project.Checkout, AllowEmpty: project.AllowEmpty}
	if err := lookAtCheckout(&in); err != nil {
		return nil, err
	}
	if err := survey(ctx, c, &in, *project.Known); err != nil {
		return nil, err
	}
	p, err := plan(ctx, in, homeAsker(c, in.Swarm), nodeDescribers(ctx, c, in.Swarm))
	if err != nil {
		return nil, err
	}
	p.client = c
	p.isRolledBack = func() bool { return endsWithRollback(ctx, c, in.Swarm.Stack) }
	p.restartOutdated(ctx, in, nodeDescribers(ctx, c, in.Swarm))
	return p, nil
}

// plan decides, packs the files, rewrites the project, and checks that no data is left behind.
func plan(ctx context.Context, in mounts.Input, ask asker, onNode describers) (_ *Plan, err error) {
	p := &Plan{swarm: in.Swarm, parts: newParts(in.Swarm)}
	if p.mounts, err = mounts.Decide(in); err != nil {
		return nil, err
	}
	var comparing sync.WaitGroup
	for _, folder := range p.mounts.Folders {
		if !folder.Local {
			v := &volume{Folder: folder, content: contentOf(folder, p.mounts.Paths, in.Checkout.Dir)}
			_, v.targetComesLater = in.Project.Config.Secrets[folder.DriverOptions["backup"]]
			p.volumes = append(p.volumes, v)
			comparing.Go(func() { v.comparison = v.compare(ctx, in, ask) })
		}
	}
	comparing.Wait()
	if err = packTrees(in, p.mounts.Paths, p.parts); err != nil {
		return nil, err
	}
	for _, v := range p.volumes {
		if err = v.carry(in, p.parts); err != nil {
			return nil, fmt.Errorf("%s cannot be uploaded with the stack: %w", v.Key, err)
		}
		if err = v.measureFirstFiles(in); err != nil {
			return nil, err
		}
		for _, text := range v.report(ctx, in, ask) {
			p.withhold(text, v.remedy())
		}
		p.Withheld = append(p.Withheld, v.editsOfOmitted(ctx, ask)...) // each has its remedy
		p.Withheld = append(p.Withheld, v.reportLibraries(in)...)
		v.warnOfSpared(in)
	}
	if err = p.compareTaken(ctx, in, onNode); err != nil {
		return nil, err
	}
	p.compareBinds(in, onNode)
	findLeftBehind(in, p.mounts.Paths, onNode)
	p.bindRemedies = bindRemedies(in, p.mounts)
	mounts.Rewrite(in, p.mounts)
	for i := range in.Project.Config.Services {
		addJobInputs(&in.Project.Config.Services[i], p.mounts.Paths)
	}
	losses := mounts.Losses(in, p.mounts, func(volume string) mounts.Content { return ask.content(ctx, volume) })
	if len(losses) > 0 && !in.AllowEmpty {
		return nil, cmp.Or(refuseCopy(in, p.mounts), release.RefuseLosses(losses, "add --allow-empty"))
	}
	for _, loss := range losses {
		alert(in, warning.DataNotMounted, loss, "%s. The existing data is not moved or deleted", loss)
	}
	lines, news := p.mounts.Lines(in)
	p.Lines = lines
	p.News = append(news, p.News...)
	p.Decisions = p.mounts.Decisions(in.Swarm)
	return p, ctx.Err()
}

// withhold notes that edits do not arrive, and what to do about it.
func (p *Plan) withhold(text, remedy string) {
	p.Withheld = append(p.Withheld, text)
	if !slices.Contains(p.Remedies, remedy) {
		p.Remedies = append(p.Remedies, remedy)
	}
}

// alert warns of something that this deploy does or leaves undone.
func alert(in mounts.Input, code warning.Code, subject, format string, args ...any) {
	in.Project.Warnings = append(in.Project.Warnings, warning.New(code, subject, format, args...))
}
