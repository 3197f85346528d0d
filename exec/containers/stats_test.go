package containers_test

import (
	"slices"
	"strconv"
	"testing"
)

func TestStats_DescribeARunningContainer(t *testing.T) {
	e := newWorld(t).engine(t)
	id := startDeaf(t, e, request("deaf"))
	i, err := e.Inspect(t.Context(), id, false)
	if err != nil {
		t.Fatal(err)
	}

	top, err := e.Top(t.Context(), id, "-o pid,user,comm,tty,rss,vsz")
	if err != nil || len(top.Processes) != 1 {
		t.Fatalf("top: %+v, %v", top, err)
	}
	row, want := top.Processes[0], []string{strconv.Itoa(i.State.Pid), "root", "testbox", "?"}
	if !slices.Equal(row[:len(want)], want) || slices.Contains(row, "0") {
		t.Errorf("top: got %q, want %q and the sizes of its memory", row, want)
	}

	st, err := e.Stats(t.Context(), id)
	if _, loopback := st.Networks["lo"]; err != nil || st.Networks == nil || loopback {
		t.Errorf("stats: networks %+v, %v", st.Networks, err)
	}
	if limit := st.MemoryStats.Limit; limit == 0 || limit > 1<<50 {
		t.Errorf("stats: the memory limit is %d, want the machine's memory", limit)
	}

	all, err := e.Usages()
	if err != nil || len(all) != 1 || !all[0].Measured || all[0].CPU == 0 || all[0].Network == nil {
		t.Errorf("usages: %+v, %v", all, err)
	}
}
