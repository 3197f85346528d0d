package walktest

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// keptReleases is how many releases can be rolled back to.
const keptReleases = 10

var releaseNumber = regexp.MustCompile(`(?m)^(\d+)\b`)

// readHistory returns the numbers of the releases that skep stack history lists: at least one.
func (w *walk) readHistory() (numbers []int, err error) {
	out, err := w.world.Run(w.ctx, w.names[0], "stack", "history", projectName)
	for _, match := range releaseNumber.FindAllStringSubmatch(out, -1) {
		n, _ := strconv.Atoi(match[1]) // these are digits
		numbers = append(numbers, n)
	}
	if err != nil || len(numbers) == 0 {
		return nil, violated(tellsTheTruth, "stack history lists no release (error: %v):\n%s", err, out)
	}
	return numbers, nil
}

func (w *walk) isNewest(r release) bool {
	numbers, err := w.readHistory()
	return err == nil && slices.Max(numbers) == r.number
}

func showHistory(w *walk, _ []string) error {
	w.run(w.desk, "stack", "history", projectName)
	numbers, err := w.readHistory()
	if err != nil {
		return err
	}
	for _, r := range w.project.worked {
		if r.number > slices.Max(numbers)-keptReleases && !slices.Contains(numbers, r.number) {
			return violated(tellsTheTruth, "stack history lacks release %d", r.number)
		}
	}
	return nil
}

func rollBack(w *walk, _ []string) error { return w.rollBack(w.project.good()) }

// earlier returns the release that has worked a number of times before the last one that did.
func (p *project) earlier(steps string) (r release, ok bool) {
	n, _ := strconv.Atoi(steps) // one of the step's choices
	if n >= len(p.worked) {
		return r, false
	}
	return p.worked[len(p.worked)-1-n], true
}

// hasEarlier leaves out a release with another volume, whose rows the operator has given up.
func hasEarlier(w *walk, args []string) bool {
	p := w.project
	r, ok := p.earlier(args[0])
	if !ok || !p.hasReleases || r.DataVolume != p.good().DataVolume || r.fault != "" {
		return false
	}
	numbers, err := w.readHistory()
	return err != nil || r.number > slices.Max(numbers)-keptReleases
}

func rollBackBy(w *walk, args []string) error {
	r, _ := w.project.earlier(args[0])
	return w.rollBack(r, strconv.Itoa(r.number))
}

func (w *walk) rollBack(to release, number ...string) error {
	p := w.project
	w.listen()
	p.migrations.expectNone()
	p.repeatable = false
	args := append([]string{"stack", "rollback", "--detach=false", projectName}, number...)
	var r result
	w.underVisits(func() { r = w.typeCommand(w.command(onLaptop, args...), deployLimit) })
	p.said += r.out
	if r.exit != 0 {
		return violated(comesBack, "the rollback has failed")
	}
	return w.cameBack(to.checkout)
}

// cameBack judges a rollback to a checkout.
func (w *walk) cameBack(to checkout) error {
	w.listen()
	w.project.migrations.expectNone()
	if err := w.checkArrived(comesBack, to, settleTime); err != nil {
		return err
	}
	return w.noteWorked(to)
}

// diff must change nothing, show an edited variable, and show nothing after a deploy of the same files.
func diff(w *walk, _ []string) error {
	p := w.project
	before, err := w.readStack()
	if err = cmp.Or(err, p.edited.write(w.filesAt(onLaptop))); err != nil {
		return err
	}
	r := w.typeCommand(w.command(onLaptop, "stack", "diff", "--prune", projectName), deployLimit)
	after, err := w.readStack()
	unchanged := p.repeatable && p.edited == p.good().checkout && p.last.place == onLaptop
	switch {
	case err != nil:
		return err
	case after.specs() != before.specs():
		return violated(tellsTheTruth, "stack diff has changed a service")
	case p.mayRefuse(attempt{checkout: p.edited, result: r}):
	case r.exit != 0:
		return violated(tellsTheTruth, "stack diff has failed")
	case unchanged && !strings.Contains(r.out, "Nothing changes"):
		return violated(repeatsIdly, "stack diff shows a change after a deploy of the same files")
	case p.edited.greeting != p.good().greeting && !strings.Contains(r.out, fmt.Sprint("GREETING=", p.edited.greeting)):
		return violated(tellsTheTruth, "stack diff does not show the variable that was edited")
	}
	return nil
}

// runCommand wants the image, variables and network of the release that serves, a pipe, and the exit code.
func runCommand(w *walk, _ []string) error {
	const exit = 7
	script := fmt.Sprintf(`read -r word; echo "input=$word env=$GREETING code=$(cat /app/code.txt)"; wget -qO- http://db:5432/cgi-bin/insert; exit %d`, exit)
	c := w.command(onLaptop, "stack", "run", projectName, "web", "sh", "-c", script)
	c.Input = "piped\n"
	r := w.typeCommand(c, patience)
	good := w.project.good()
	want := page{"input": "piped", "env": strconv.Itoa(good.greeting), "code": strconv.Itoa(good.code), "engine": strconv.Itoa(good.engine)}
	if r.exit != exit || !parsePage(r.out).has(want) {
		return violated(tellsTheTruth, "stack run has not printed %v and ended with the code %d", want, exit)
	}
	return nil
}
