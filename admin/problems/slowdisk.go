package problems

import (
	"fmt"
	"time"
)

func slowDisk(f Facts) []Problem {
	if f.Machine.SlowWrite == 0 {
		return nil
	}
	return []Problem{{
		What:    fmt.Sprintf("the disk is slow: a write to the Raft log takes %s, which delays changes and elections", f.Machine.SlowWrite.Round(100*time.Millisecond)),
		Details: []string{"move the data directory to a faster disk, or make another node a manager"},
	}}
}
