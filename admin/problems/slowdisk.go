package problems

import (
	"time"
)

func slowDisk(f Facts) []Problem {
	if f.Machine.SlowWrite == 0 {
		return nil
	}
	return []Problem{New(DiskSlow, "", f.Machine.SlowWrite.Round(100*time.Millisecond)).
		WithDetails("move the data directory to a faster disk, or make another node a manager")}
}
