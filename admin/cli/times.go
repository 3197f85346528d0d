package cli

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/store/schedule"
)

// takeEverydayTimes lets every --since and --until take days, and times as skep's tables print them.
func takeEverydayTimes(cmd *cobra.Command) {
	for _, name := range []string{"since", "until"} {
		if f := cmd.Flags().Lookup(name); f != nil {
			f.Value = everydayTime{f.Value}
		}
	}
	for _, sub := range cmd.Commands() {
		takeEverydayTimes(sub)
	}
}

type everydayTime struct{ pflag.Value }

func (v everydayTime) Set(text string) error { return v.Value.Set(inDockerForm(text)) }

// inDockerForm turns "3d" into "72h", and "2026-12-29 03:00" into "2026-12-29T03:00". Other texts stay.
func inDockerForm(text string) string {
	days, inDays := strings.CutSuffix(text, "d")
	if n, err := strconv.ParseUint(days, 10, 16); inDays && err == nil {
		return strconv.FormatUint(24*n, 10) + "h"
	}
	return regexp.MustCompile(`^(\d{4}-\d\d-\d\d) (\d)`).ReplaceAllString(text, "${1}T$2")
}

func parsePeriod(text string) (time.Duration, error) {
	d, ok := schedule.ParseDuration(text)
	if !ok {
		return 0, errors.New("want a duration such as 12h or 30d, and at most 65535d")
	}
	return d, nil
}
