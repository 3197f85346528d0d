package volumes

import (
	"fmt"
	"time"
)

const day = 24 * time.Hour

// BackupOptions are the options of a volume that say how its backups are verified, and how long they may take. A dump is
// a backup that has the output of a command, such as pg_dump, in place of the volume's files.
type BackupOptions struct {
	// Restore is a shell command that loads a dump, and Verify one that checks restored data.
	Restore, Verify string
	// VerifyEvery is the interval at which the newest backup is verified; 0 is never. VerifyRate is
	// the most bytes to read in a second for that.
	VerifyEvery time.Duration
	VerifyRate  int64
	// Timeout limits a backup, a verification and the load of a dump. Silence limits the time for
	// which a dump prints nothing.
	Timeout, Silence time.Duration
}

func defaultBackupOptions() BackupOptions {
	return BackupOptions{VerifyEvery: 7 * day, VerifyRate: 20e6, Timeout: day, Silence: time.Hour}
}

// backupKeys returns the names of the [BackupOptions].
func backupKeys() []string {
	return []string{"restore", "timeout", "verify", "verify_every", "verify_rate"}
}

// CommandKeys returns the names of the options that are shell commands.
func CommandKeys() []string { return []string{"dump", "restore", "verify"} }

func (o *BackupOptions) set(key, value string) (err error) {
	switch key {
	case "restore":
		o.Restore, err = filled(value)
	case "verify":
		o.Verify, err = filled(value)
	case "verify_every":
		o.VerifyEvery, err = interval(value)
	case "verify_rate":
		o.VerifyRate, err = ParseRate(value)
	case "timeout":
		o.Timeout, err = duration(value, time.Second, 30*day)
		o.Silence = o.Timeout
	}
	return err
}

func interval(text string) (time.Duration, error) {
	if text == "never" {
		return 0, nil
	}
	d, err := duration(text, time.Second, 366*day)
	if err != nil {
		return 0, fmt.Errorf("%q must be 'never' or a duration from 1s to 366d, such as 12h or 7d", text)
	}
	return d, nil
}
