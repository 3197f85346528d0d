package manager_test

import (
	"fmt"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/store/cron"
)

// cmdRuns prints the state of a job with a schedule: runs NAME.
func (w *world) cmdRuns(ts *testscript.TestScript, args []string) {
	s := w.service(ts, one(ts, args))
	fmt.Fprintf(ts.Stdout(), "runs=%d running=%t failed=%t %s\n", s.JobStatus.JobIteration.Index, cron.Running(s), s.Cron.Failed(), s.Cron.Why)
}
