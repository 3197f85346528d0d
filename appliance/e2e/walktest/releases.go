package walktest

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Skep records each deploy of a stack as a numbered release. These steps of the random test use the commands around
// that: stack history, rollback, diff and run. They compare the results with the test's own list of the releases that
// have worked, each with its checkout, the version of the project's files. p.good() is the last of them.

// keptReleases is how many releases can be rolled back to.
const keptReleases = 10

var releaseNumber = regexp.MustCompile(`(?m)^(\d+)\b`)

// readHistory returns the numbers of the releases that skep stack history lists: at least one.
func (p *project) readHistory() (numbers []int, err error) {
	out, err := p.world.Run(p.ctx, p.names[0], "stack", "history", projectName)
	for _, match := range releaseNumber.FindAllStringSubmatch(out, -1) {
		n, _ := strconv.Atoi(match[1]) // these are digits
		numbers = append(numbers, n)
	}
	if err != nil || len(numbers) == 0 {
		return nil, violated(tellsTheTruth, "stack history lists no release (error: %v):\n%s", err, out)
	}
	return numbers, nil
}

func (p *project) isNewest(r release) bool {
	numbers, err := p.readHistory()
	if err != nil {
		return r.number == 0 // a stack from before the upgrade has no history yet
	}
	return slices.Max(numbers) == r.number
}

func showHistory(p *project, _ []string) error {
	p.run(p.desk, "stack", "history", projectName)
	numbers, err := p.readHistory()
	if err != nil {
		return err
	}
	for _, r := range p.worked {
		if r.number > max(0, slices.Max(numbers)-keptReleases) && !slices.Contains(numbers, r.number) {
			return violated(tellsTheTruth, "stack history lacks release %d", r.number)
		}
	}
	return nil
}

func rollBack(p *project, _ []string) error { return p.rollBack(p.good()) }

// earlier returns the good release that is a number of steps before the last good one.
func (p *project) earlier(steps string) (r release, ok bool) {
	n, _ := strconv.Atoi(steps) // one of the step's choices
	if n >= len(p.worked) {
		return r, false
	}
	return p.worked[len(p.worked)-1-n], true
}

// hasEarlier reports whether there is such a release to roll back to. It must be in the history, have no fault,
// differ from the present one, and use the same volume for the database, since the rows in a former volume were given
// up.
func hasEarlier(p *project, args []string) bool {
	r, ok := p.earlier(args[0])
	if !ok || r.number == 0 || r.DataVolume != p.good().DataVolume || r.fault != "" || r.checkout == p.good().checkout {
		return false
	}
	numbers, err := p.readHistory()
	return err != nil || r.number > slices.Max(numbers)-keptReleases
}

func rollBackBy(p *project, args []string) error {
	r, _ := p.earlier(args[0])
	return p.rollBack(r, strconv.Itoa(r.number))
}

func (p *project) rollBack(to release, number ...string) error {
	p.listen()
	p.migrations.expectNone()
	p.repeatable = false
	args := append([]string{"stack", "rollback", "--detach=false", projectName}, number...)
	var r result
	p.underVisits(func() { r = p.typeCommand(p.command(onLaptop, args...), deployLimit) })
	if r.exit != 0 && strings.Contains(r.out, switchVolumes) && (p.last.names != to.names || p.good().names != to.names) {
		p.listen()
		p.underVisits(func() { r = p.typeCommand(p.command(onLaptop, append(args, switchVolumes)...), deployLimit) })
	}
	p.said += r.out
	if r.exit != 0 {
		return violated(comesBack, "the rollback has failed")
	}
	if to.FeedService != p.good().FeedService {
		p.upload = p.uploads[to.FeedService] // the service comes back with the data that it had
	}
	return p.cameBack(to.checkout)
}

// cameBack checks that the stack serves a checkout again after a rollback.
func (p *project) cameBack(to checkout) error {
	p.listen()
	p.migrations.expectNone()
	if err := p.checkArrived(comesBack, to, settleTime); err != nil {
		return err
	}
	return p.noteWorked(to)
}

// diff runs stack diff, which must change nothing, show an edited variable, and show no change after a deploy of the
// same files.
func diff(p *project, _ []string) error {
	before, err := p.readStack()
	if err = cmp.Or(err, p.edited.write(p.filesAt(onLaptop))); err != nil {
		return err
	}
	r := p.typeCommand(p.command(onLaptop, "stack", "diff", "--prune", projectName), deployLimit)
	after, err := p.readStack()
	unchanged := p.repeatable && p.edited == p.good().checkout && p.last.place == onLaptop && !p.isAsAdopted()
	switch {
	case err != nil:
		return err
	case after.specs() != before.specs():
		return violated(tellsTheTruth, "stack diff has changed a service")
	case p.mayRefuse(attempt{checkout: p.edited, result: r}):
		// A deploy would be refused for a good reason, so the diff may be, too.
	case r.exit != 0:
		return violated(tellsTheTruth, "stack diff has failed")
	case unchanged && !strings.Contains(r.out, "Nothing changes"):
		return violated(repeatsIdly, "stack diff shows a change after a deploy of the same files")
	case p.edited.greeting != p.good().greeting && !strings.Contains(r.out, fmt.Sprint("GREETING=", p.edited.greeting)):
		return violated(tellsTheTruth, "stack diff does not show the variable that was edited")
	}
	return nil
}

// runCommand checks stack run. The command must get the image, variables and network of the release that serves, read
// its standard input, and pass its exit code on.
func runCommand(p *project, _ []string) error {
	const exit = 7
	script := fmt.Sprintf(`read -r word; echo "input=$word env=$GREETING code=$(cat /app/code.txt)"; wget -qO- http://db:5432/cgi-bin/insert; exit %d`, exit)
	c := p.command(onLaptop, "stack", "run", "--rm", projectName, "web", "sh", "-c", script)
	c.Input = "piped\n"
	r := p.typeCommand(c, patience)
	good := p.good()
	want := page{"input": "piped", "env": strconv.Itoa(good.greeting), "code": strconv.Itoa(good.code), "engine": strconv.Itoa(good.engine)}
	if r.exit != exit || !parsePage(r.out).has(want) {
		return violated(tellsTheTruth, "stack run has not printed %v and ended with the code %d", want, exit)
	}
	return nil
}
