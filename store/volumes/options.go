package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"

	"skep/store/backupspec"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/schedule"
)

const (
	// MaxCopies is the most nodes that have a volume's data, the home among them.
	MaxCopies = 5
	// DefaultSchedule is when backups are made if nothing else is given.
	DefaultSchedule = "0 3 * * *"

	maxOption = 4096
	minRate   = 1000
	known     = "backup, copies, dump, every, failover, failover_after, keep, max_loss, max_pause, rate, restore, schedule, shared, shrink, timeout, verify, verify_every, verify_rate and zone"
)

// Options are the options of a volume, with their defaults.
type Options struct {
	// Shared allows several tasks to write at a time.
	Shared bool
	// Copies counts the home, too, but no copy that nobody asked for ([Protection.DefaultCopy]). Every is the interval of the standby copies.
	Copies int
	Every  time.Duration
	// Failover lets the leader promote a copy by itself, if that was at most MaxLoss old when the home
	// was last heard.
	Failover bool
	MaxLoss  time.Duration
	// FailoverAfter is how long to wait for the home first, or 0.
	FailoverAfter time.Duration
	// MayShrink allows the volume to become empty without a report, and tasks to start on an emptied home.
	MayShrink bool
	// MaxPause is how long tasks may be frozen for a copy or a backup.
	MaxPause time.Duration
	// Rate is the most bytes to send to another node in a second while tasks run; 0 is no limit.
	Rate int64
	// Backup names the secret that describes the target. Without it there are no backups.
	Backup   string
	Schedule schedule.Schedule
	// Zone is that of Schedule, and of the days of Keep.
	Zone string
	Keep backupspec.Keep
	// Dump is a shell command whose output is backed up in place of the files.
	Dump string
	BackupOptions
}

// ParseOptions reads the options of the driver, and checks that they fit together. An error names the option.
func ParseOptions(given map[string]string) (Options, error) {
	o, err := parseValues(given)
	if err != nil {
		return o, err
	}
	if err = o.checkTogether(given); err != nil {
		return o, errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	return o, nil
}

// parseValues is [ParseOptions] for options that the swarm's defaults may complete.
func parseValues(given map[string]string) (o Options, err error) {
	o = Options{Copies: 1, Every: 5 * time.Minute, MaxPause: 10 * time.Second, BackupOptions: defaultBackupOptions()}
	if object.ImpliesCopies(given) {
		o.Copies = 2
	}
	all := map[string]string{"keep": backupspec.DefaultKeep}
	maps.Copy(all, given)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if len(key)+len(all[key]) > maxOption {
			return o, errkind.Errorf(errdefs.ErrInvalidArgument, "option %.40q is longer than %d bytes", key, maxOption)
		}
		if err = o.set(key, strings.TrimSpace(all[key])); err != nil {
			return o, errkind.Errorf(errdefs.ErrInvalidArgument, "option %q: %v", key, err)
		}
	}
	if o.Failover && o.MaxLoss == 0 {
		o.MaxLoss = 2 * o.Every
	}
	if o.Backup == "" && given["schedule"] == "" && o.Zone == "" {
		return o, nil
	}
	if o.Schedule, err = schedule.Parse(cmp.Or(given["schedule"], DefaultSchedule), o.Zone); err != nil {
		return o, errkind.Errorf(errdefs.ErrInvalidArgument, `options "schedule" and "zone": %v`, err)
	}
	return o, nil
}

// OptionsOf returns the options that apply to a record, which were checked when they were written.
func OptionsOf(v *object.Volume) Options {
	o, _ := parseValues(Effective(v))
	if !o.Failover || o.MaxLoss > o.Every {
		return o
	}
	// A copy gets as old as every, so max_loss must be longer. One of the two is a default, and yields.
	if _, isOwn := v.Options["max_loss"]; isOwn {
		o.Every = o.MaxLoss / 2
	} else {
		o.MaxLoss = 2 * o.Every
	}
	return o
}

// ownOptions is [OptionsOf] without the swarm's defaults.
func ownOptions(v *object.Volume) Options {
	o, _ := parseValues(v.Options)
	return o
}

func saysOneCopy(options map[string]string) bool {
	copies, _ := strconv.Atoi(strings.TrimSpace(options["copies"])) // without a number it says nothing
	return copies == 1
}

func (o *Options) set(key, value string) (err error) {
	if slices.Contains(backupKeys(), key) {
		return o.BackupOptions.set(key, value)
	}
	switch key {
	case "shared":
		if o.Shared, err = strconv.ParseBool(value); err != nil {
			return fmt.Errorf("%q is neither true nor false", value)
		}
	case "shrink":
		o.MayShrink = value == "allow"
		if !o.MayShrink && value != "ask" {
			return fmt.Errorf("%q must be 'ask' or 'allow'", value)
		}
	case "copies":
		o.Copies, err = strconv.Atoi(value)
		if inRange := o.Copies >= 1 && o.Copies <= MaxCopies; err != nil || !inRange {
			return fmt.Errorf("%q is not a number from 1 to %d", value, MaxCopies)
		}
	case "every":
		o.Every, err = duration(value, time.Second, 30*day)
	case "max_pause":
		o.MaxPause, err = duration(value, time.Millisecond, time.Hour)
	case "rate":
		o.Rate, err = ParseRate(value)
	case "keep":
		o.Keep, err = backupspec.ParseKeep(value)
	case "backup":
		o.Backup, err = filled(value)
	case "dump":
		o.Dump, err = filled(value)
	case "zone":
		o.Zone, err = filled(value)
	case "schedule":
		_, err = filled(value)
	case "failover":
		o.Failover = value == "auto"
		if !o.Failover && value != "manual" {
			return fmt.Errorf("%q must be 'auto' or 'manual'", value)
		}
	case "failover_after":
		o.FailoverAfter, err = duration(value, time.Second, day)
	case "max_loss":
		o.MaxLoss, err = duration(value, time.Second, 60*day)
	default:
		return errors.New("the driver " + object.VolumeDriver + " supports only " + known)
	}
	return err
}

// checkTogether checks what depends on more than one option.
func (o *Options) checkTogether(given map[string]string) error {
	for _, key := range aboutBackups() {
		if _, ok := given[key]; ok && o.Backup == "" {
			return fmt.Errorf("option %q needs the option backup, which names the secret that describes the backup target", key)
		}
	}
	if _, ok := given["every"]; ok && o.Copies < 2 {
		return errors.New(`option "every" is the interval of standby copies, and needs copies: 2 or more`)
	}
	switch {
	case o.Failover && o.Copies < 2:
		return errors.New(`option "failover" promotes a standby copy, and needs copies: 2 or more`)
	case o.FailoverAfter != 0 && !o.Failover:
		return errors.New(`option "failover_after" is how long to wait before a failover, and needs failover: auto`)
	case o.MaxLoss != 0 && !o.Failover:
		return errors.New(`option "max_loss" is the age of the oldest copy to fail over to, and needs failover: auto`)
	case o.MaxLoss != 0 && o.MaxLoss <= o.Every:
		return fmt.Errorf(`option "max_loss" must be longer than "every", which is %s: a copy gets that old before each sync`, o.Every)
	}
	return nil
}

// aboutBackups returns the names of the options that need the option backup.
func aboutBackups() []string {
	return append([]string{"dump", "keep", "schedule", "zone"}, backupKeys()...)
}

// lackingBase returns the option that has to be set before key has a meaning, or "" if none is lacking.
func lackingBase(options map[string]string, key string) string {
	tunesFailover := key == "max_loss" || key == "failover_after"
	switch {
	case slices.Contains([]string{"every", "failover", "failover_after", "max_loss"}, key) && saysOneCopy(options):
		return "copies"
	case tunesFailover && strings.TrimSpace(options["failover"]) != "auto":
		return "failover"
	case slices.Contains(aboutBackups(), key) && options["backup"] == "":
		return "backup"
	}
	return ""
}

// ParseRate reads a number of bytes in a second, such as 20MB or 20MB/s.
func ParseRate(text string) (int64, error) {
	size := strings.TrimSuffix(text, "/s")
	parse := units.FromHumanSize
	if strings.ContainsAny(size, "iI") {
		parse = units.RAMInBytes
	}
	n, err := parse(size)
	if err != nil || n < minRate {
		return 0, fmt.Errorf("%q is not a rate of at least 1kB per second, such as 20MB", text)
	}
	return n, nil
}

// duration reads the value of any option that is one. It has Go's syntax, and may begin with days.
func duration(text string, least, most time.Duration) (time.Duration, error) {
	d, ok := schedule.ParseDuration(text)
	inRange := least <= d && d <= most
	if !ok || !inRange {
		return 0, fmt.Errorf("%q is not a duration from %s to %s, such as 30s or 5m", text, shortDuration(least), shortDuration(most))
	}
	return d, nil
}

func shortDuration(d time.Duration) string {
	if d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return strings.TrimSuffix(d.String(), "0m0s")
}

func filled(text string) (string, error) {
	if text == "" {
		return "", errors.New("the value is empty")
	}
	return text, nil
}
