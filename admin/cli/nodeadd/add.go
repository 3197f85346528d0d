package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/dustin/go-humanize/english"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/admin/cli/sshconn"
	"skep/store/pace"
)

// run is one invocation of the command.
type run struct {
	docker   command.Cli
	cfg      Config
	options  options
	machines []*machine
	swarm    *cluster
	// otherServers are the members that were not listed, but whose firewalls are to be opened or examined.
	otherServers []*machine
	// tried has their hosts, and those at which the login has failed.
	tried []string
}

func (r *run) add(ctx context.Context) error {
	defer func() {
		for _, m := range slices.Concat(r.machines, r.otherServers) {
			m.close()
		}
	}()
	if err := r.check(ctx); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	if r.options.dryRun {
		r.say("Dry run: nothing was changed.")
		return nil
	}
	if err := r.each("replace the old entry", r.confirmReplacement)(ctx); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	for _, step := range r.steps() {
		if err := step(ctx); err != nil {
			return fmt.Errorf("%w\nRun the same command again to finish", err)
		}
	}
	return nil
}

// steps returns those that follow the checks.
func (r *run) steps() []func(context.Context) error {
	installation := []func(context.Context) error{
		r.each("install Skep", r.install),
		r.each("give the login user access", r.grantAccess),
		r.checkStarted,
	}
	if r.options.installOnly {
		return append(installation, r.suggestRestore)
	}
	return append(installation,
		r.each("replace the old entry", r.confirmReplacement), // for a node that has only just started
		r.createSwarm,
		r.openFirewalls,
		r.each("join the swarm", r.join),
		r.each("replace the old entry", r.removeOldEntry),
		r.enableProxy,
		r.verify,
		r.lock, // after the tests, because a user who fixes a failed one may well reboot
		r.summarize,
		r.useContext,
	)
}

func (r *run) suggestRestore(context.Context) error {
	for _, m := range r.machines {
		restore := r.swarm.command(m.host) + " restore"
		if m.facts.given.IsValid() && m.facts.file.Swarm.Advertise == "" {
			restore += " --advertise-addr " + m.facts.given.String()
		}
		m.say("Skep is running, and is not in a swarm. To restore one, run '%s FILE', and then 'skep node add %s'.", restore, m.host)
	}
	return nil
}

// each returns a step that handles one machine after another, and stops at the first error.
func (r *run) each(step string, do func(context.Context, *machine) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, m := range r.machines {
			if err := do(ctx, m); err != nil {
				return m.failed(step, err)
			}
		}
		return nil
	}
}

// check inspects the machines and the swarm without changing them, and returns all problems together.
func (r *run) check(ctx context.Context) error {
	if err := r.swarm.checkNamed(ctx); err != nil {
		return err
	}
	errs := make([]error, len(r.machines))
	var booting sync.WaitGroup
	for i, m := range r.machines {
		if m.server == nil {
			booting.Go(func() { errs[i] = m.failed("connect", m.awaitBoot(ctx, r.swarm.stored, r.options.timeout)) })
		}
	}
	booting.Wait()
	// One login at a time, because each may ask for a password.
	for i, m := range r.machines {
		if m.server != nil {
			errs[i] = m.failed("connect", m.logIn(ctx, r.swarm.stored))
		}
	}
	if r.options.openFirewall {
		r.logInToOthers(ctx, r.swarm.stored.Hosts()) // now, so that the requests to a manager share this login
	}
	var reached []*machine
	for i, m := range r.machines {
		if errs[i] == nil {
			reached = append(reached, m)
		}
	}
	if err := r.swarm.find(ctx, r.machines); err != nil {
		return errors.Join(append(errs, err)...)
	}
	for _, m := range reached {
		errs = append(errs, m.failed("check", r.choosePackage(m)))
	}
	if err := errors.Join(errors.Join(errs...), r.plan(ctx, reached), checkKeyFile(r.options.keyFile, r.swarm.manager != nil)); err != nil {
		return err
	}
	if s := r.swarm.state; s.id != "" {
		r.say("Context %q has swarm %s, with %s.", r.swarm.name, s.id, english.Plural(len(s.nodes), "node", ""))
	}
	for _, m := range r.machines {
		m.say("checks passed (%s, %s, Linux %s); %s", m.facts.hostname, m.facts.arch, m.facts.kernel, m.plan)
		if m.plan.entry == nil && m.facts.fingerprint != "" {
			m.say("its key fingerprint, which its console also shows, is %s", m.facts.fingerprint)
		}
		if r.options.dryRun {
			r.showOldEntry(ctx, m)
		}
	}
	return nil
}

// plan gives each machine its plan, and returns the problems.
func (r *run) plan(ctx context.Context, machines []*machine) error {
	var all []facts
	for _, m := range machines {
		m.facts.command = r.swarm.command(m.host)
		all = append(all, m.facts)
	}
	var plans []plan
	// The managers need a few seconds to notice that a machine which was just reset is down, and half a minute after their own start.
	_ = retry(ctx, r.options.timeout, func(ctx context.Context) error {
		plans = makePlans(all, r.swarm.state, r.options)
		for _, p := range plans {
			if p.isOldEntryUp {
				return errors.Join(errors.New("the swarm's old node entry for this machine is not marked as down yet"), r.swarm.refresh(ctx))
			}
		}
		return nil
	})
	var errs []error
	for i, m := range machines {
		m.plan = plans[i]
		for _, problem := range m.plan.problems {
			errs = append(errs, m.failed("check", errors.New(problem)))
		}
	}
	return errors.Join(errs...)
}

// checkStarted repeats the checks with what the nodes say that were not running before. One may turn out to be in a swarm.
func (r *run) checkStarted(ctx context.Context) error {
	if r.swarm.manager == nil {
		if err := r.swarm.find(ctx, r.machines); err != nil {
			return err
		}
	}
	return r.plan(ctx, r.machines)
}

func (r *run) summarize(ctx context.Context) error {
	if err := r.swarm.refresh(ctx); err != nil {
		return err
	}
	managers := len(r.swarm.state.managers())
	r.say("The swarm is ready, with %s and %s.", english.Plural(managers, "manager", ""), english.Plural(len(r.swarm.state.nodes)-managers, "worker", ""))
	if managers == 2 {
		r.warn("with two managers, the loss of one can still stop all changes to the swarm. Add a third with 'skep node add --manager'.")
	}
	r.warnOfClosedAPIs(ctx)
	r.showProblems(ctx)
	return nil
}

// useContext leaves the user with a context that reaches a manager.
func (r *run) useContext(ctx context.Context) error {
	if !r.swarm.isLocal() && r.swarm.host != r.swarm.stored.Hosts()[0] {
		moved, err := r.swarm.stored.LeaveFormerManager(ctx, r.swarm.host)
		if err != nil {
			return fmt.Errorf("save context %s: %w", r.swarm.name, err)
		}
		if moved {
			r.say("Context %q now connects to %s, because its previous host is no longer a manager.", r.swarm.name, r.swarm.host)
		}
	}
	for _, m := range r.machines {
		if m.hasNewKey && m.plan.role == swarm.NodeRoleManager && m.server == nil {
			r.warn("%s has a new key. On other computers, run 'skep node ls' once with this context, or docker and curl will refuse it.", m.name)
		}
		if m.server != nil && m.server.survey.is("no-roots") {
			r.warn("%s has no CA certificates, so pulls and Let's Encrypt will fail: install ca-certificates there, and restart skep.", m.name)
		}
		if m.server != nil && m.server.shell.Greets && m.host == r.swarm.host {
			r.warn("the login shell on %s prints text. skep ignores it, but the docker CLI cannot use this context until you remove it.", m.name)
		}
	}
	if r.options.name == "" {
		return nil
	}
	return connect.Choose(r.docker, r.options.name)
}

func (r *run) say(format string, args ...any) {
	fmt.Fprintln(r.docker.Out(), printable(fmt.Sprintf(format, args...)))
}

func (r *run) warn(format string, args ...any) {
	fmt.Fprintln(r.docker.Err(), "WARNING:", printable(fmt.Sprintf(format, args...)))
}

// printable defuses control characters in text from another machine, and indents all lines but the first.
func printable(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, apiclient.Printable(strings.TrimRight(line, "\r\n")))
	}
	return strings.Join(lines, "\n  ")
}

// settleTime limits the wait for what a working swarm does within seconds, such as programming a network.
const settleTime = 20 * time.Second

var errSilent = errors.New("no response")

// finalError stops [retry].
type finalError struct{ error }

// retry calls try until it succeeds or the time is over, and returns its last meaningful error.
func retry(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	backoff := pace.Backoff{First: 20 * time.Millisecond, Max: 200 * time.Millisecond}
	last := errSilent
	for {
		err := try(ctx)
		if _, isFinal := errors.AsType[finalError](err); err == nil || isFinal || sshconn.IsDisconnected(err) {
			return err
		}
		if ctx.Err() == nil { // otherwise the error only says that the time is over
			last = err
		}
		if pace.Pause(ctx, backoff.Next()) != nil {
			return last
		}
	}
}
