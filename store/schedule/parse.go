package schedule

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const maxEvery = 365 * 24 * time.Hour

// Parse reads a schedule in the syntax of cron. An empty zone is UTC.
func Parse(text, zone string) (Schedule, error) {
	loc, err := Zone(zone)
	if err != nil {
		return Schedule{}, err
	}
	s, err := parse(strings.Fields(text))
	if err != nil {
		return Schedule{}, fmt.Errorf("%q is not a valid schedule such as \"0 3 * * *\": %w", text, err)
	}
	s.zone = loc
	return s, nil
}

// Zone returns the time zone of a name. It refuses names whose meaning depends on the machine,
// such as Local and localtime.
func Zone(name string) (*time.Location, error) {
	loc, err := time.LoadLocation(name)
	if err != nil || name == "Local" || name != "" && (name[0] < 'A' || name[0] > 'Z') {
		return nil, fmt.Errorf("%q is not a valid time zone such as Europe/Berlin", name)
	}
	return loc, nil
}

func parse(words []string) (Schedule, error) {
	short := map[string]string{
		"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
		"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
	}
	switch {
	case len(words) > 0 && strings.Contains(words[0], "TZ="):
		return Schedule{}, errors.New("set the time zone separately, not with TZ= in the schedule")
	case len(words) == 2 && words[0] == "@every":
		d, err := time.ParseDuration(words[1])
		if err != nil || d < time.Second || d > maxEvery || d%time.Second != 0 {
			return Schedule{}, errors.New("@every accepts whole seconds from 1s to 8760h")
		}
		return Schedule{every: d}, nil
	case len(words) == 1 && short[words[0]] != "":
		return parseFields(strings.Fields(short[words[0]]))
	case len(words) != 5:
		return Schedule{}, errors.New("it needs five fields: minute, hour, day, month and day of the week")
	default:
		return parseFields(words)
	}
}

func parseFields(words []string) (s Schedule, err error) {
	for i, f := range []field{
		{&s.minutes, "minute", 0, 59, ""},
		{&s.hours, "hour", 0, 23, ""},
		{&s.days, "day", 1, 31, ""},
		{&s.months, "month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"},
		{&s.weekdays, "day of the week", 0, 7, "sun mon tue wed thu fri sat"},
	} {
		for part := range strings.SplitSeq(strings.ToLower(words[i]), ",") {
			if err = f.add(part); err != nil {
				return s, fmt.Errorf("%s: %w", f.name, err)
			}
		}
	}
	s.weekdays |= s.weekdays >> 7 // 7 is Sunday, too
	if s.either = words[2] != "*" && words[4] != "*"; s.either && strings.Contains(words[2]+words[4], "*") {
		return s, errors.New("with both a day and a day of the week, write a range instead of *: cron implementations disagree on what * means there")
	}
	if s.nextOnClock(time.Unix(0, 0).UTC()).IsZero() {
		return s, errors.New("no month has that day")
	}
	return s, nil
}

// field is one of the five fields. names are those of its values, from low on.
type field struct {
	values    *set
	name      string
	low, high int
	names     string
}

// add adds a value or a range, which may have a step.
func (f field) add(part string) error {
	span, stepText, stepped := strings.Cut(part, "/")
	from, to, err := f.span(span)
	if err != nil {
		return err
	}
	step := uint64(1)
	if stepped {
		if step, err = strconv.ParseUint(stepText, 10, 8); err != nil || step == 0 || int(step) > f.high-f.low+1 || from == to {
			return fmt.Errorf("%q needs * or a range, and a step from 1 to %d", part, f.high-f.low+1)
		}
	}
	for n := from; n <= to; n += int(step) {
		*f.values |= 1 << n
	}
	return nil
}

func (f field) span(text string) (from, to int, err error) {
	if text == "*" {
		return f.low, f.high, nil
	}
	first, last, isRange := strings.Cut(text, "-")
	if from, err = f.value(first); err != nil || !isRange {
		return from, from, err
	}
	if to, err = f.value(last); last == "sun" && from > 0 {
		to = f.high
	}
	if err == nil && to < from {
		err = fmt.Errorf("the range %q ends before it begins", text)
	}
	return from, to, err
}

func (f field) value(text string) (int, error) {
	if i := slices.Index(strings.Fields(f.names), text); i >= 0 {
		return f.low + i, nil
	}
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil || int(n) < f.low || int(n) > f.high {
		return 0, fmt.Errorf("%q is not between %d and %d", text, f.low, f.high)
	}
	return int(n), nil
}
