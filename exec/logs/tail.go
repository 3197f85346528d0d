package logs

import (
	"bytes"
	"os"

	"skep/exec/logline"
)

// seekTail returns where the last n lines before end begin that are wanted, and how many there
// are, up to n. It reads the file backwards.
func seekTail(f *os.File, end int64, n int, wants func(logline.Line) bool) (at int64, found int, err error) {
	const block = 64 << 10
	var tail []byte // what follows pos and has not been parsed yet
	pos := end      // end is where the record after tail begins
	open := map[bool]bool{false: true, true: true}
	for {
		// A record is parsed when the newline before it has been read.
		for {
			body := bytes.TrimSuffix(tail, []byte("\n"))
			nl := bytes.LastIndexByte(body, '\n')
			if nl < 0 && pos > 0 || len(tail) == 0 {
				break
			}
			start := end - int64(len(tail)-nl-1)
			if line, ok := Parse(body[nl+1:]); ok && wants(line) {
				// The parts of a line come before its end, so a line is
				// counted there, or at a part with nothing after it.
				if whole(line) || open[line.Stderr] {
					if found == n {
						return end, found, nil
					}
					found++
				}
				open[line.Stderr] = false
			}
			end, tail = start, tail[:nl+1]
		}
		if pos == 0 {
			return 0, found, nil
		}
		size := min(pos, block)
		head := make([]byte, size, int(size)+len(tail))
		if _, err := f.ReadAt(head, pos-size); err != nil {
			return 0, 0, err
		}
		pos -= size
		tail = append(head, tail...)
		if len(tail) > 2*block {
			tail = tail[:0] // no newline for this long: not records
			end = pos
		}
	}
}
