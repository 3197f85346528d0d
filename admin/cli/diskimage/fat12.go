package diskimage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf16"
)

const (
	slotSize   = 32
	endOfChain = 0xfff
	// maxClusters is the maximum for a FAT12 file system. With more it is FAT16.
	maxClusters = 4084

	attrVolume    = 0x08
	attrDirectory = 0x10
	attrArchive   = 0x20
	attrLongName  = 0x0f

	freeSlot = 0xe5
	lastPart = 0x40 // marks the last part of a long name, which is stored first
)

// volume is a FAT12 file system in memory. Only its root directory is used.
type volume struct {
	data []byte
	// fats are the offsets of the copies of the table, root is the offset of the
	// root directory, heap that of the first cluster.
	fats             []int
	root, heap       int
	slots            int // of the root directory
	cluster, highest int // a cluster's size in bytes, the last cluster's number
}

func openVolume(data []byte) (*volume, error) {
	const sector = 512
	if len(data) < sector || data[510] != 0x55 || data[511] != 0xaa || binary.LittleEndian.Uint16(data[11:]) != sector {
		return nil, errors.New("not a FAT12 file system")
	}
	word := func(at int) int { return int(binary.LittleEndian.Uint16(data[at:])) }
	sectors, table := word(19), word(22)*sector
	if sectors == 0 {
		sectors = int(binary.LittleEndian.Uint32(data[32:]))
	}
	v := &volume{data: data, cluster: int(data[13]) * sector, slots: word(17)}
	v.root = word(14) * sector
	for range data[16] {
		v.fats = append(v.fats, v.root)
		v.root += table
	}
	v.heap = v.root + v.slots*slotSize
	if v.cluster == 0 || table == 0 || len(v.fats) == 0 || v.slots == 0 || sectors*sector > len(data) || v.heap > sectors*sector {
		return nil, errors.New("not a FAT12 file system, or a damaged one")
	}
	count := (sectors*sector - v.heap) / v.cluster
	if v.highest = count + 1; count > maxClusters || (v.highest+1)*3/2 > table {
		return nil, errors.New("not a FAT12 file system, or a damaged one")
	}
	return v, nil
}

// next returns the cluster after n in its file, or 0 if n is free.
func (v *volume) next(n int) int {
	pair := int(binary.LittleEndian.Uint16(v.data[v.fats[0]+n*3/2:]))
	return pair >> (n % 2 * 4) & 0xfff
}

func (v *volume) setNext(n, to int) {
	for _, fat := range v.fats {
		at := v.data[fat+n*3/2:]
		shift := n % 2 * 4
		pair := int(binary.LittleEndian.Uint16(at))
		binary.LittleEndian.PutUint16(at, uint16(pair&^(0xfff<<shift)|to<<shift))
	}
}

func (v *volume) slot(i int) []byte { return v.data[v.root+i*slotSize:][:slotSize] }

// entry is a file in the root directory. Its slots include those of its long
// name.
type entry struct {
	name, short string
	from, to    int
	directory   bool
	first       int
}

func (e entry) called(name string) bool {
	return strings.EqualFold(e.name, name) || strings.EqualFold(e.short, name)
}

// entries lists the root directory. used is the number of slots up to the last
// used one.
func (v *volume) entries() (all []entry, used int) {
	var long []uint16
	from := 0
	for i := range v.slots {
		s := v.slot(i)
		switch {
		case s[0] == 0:
			return all, i
		case s[0] == freeSlot:
			long, from = nil, i+1
		case s[11]&0x3f == attrLongName:
			if s[0]&lastPart != 0 {
				long, from = nil, i
			}
			long = append(part(s), long...)
		case s[11]&attrVolume != 0:
			long, from = nil, i+1
		default:
			e := entry{short: shortName(s), from: from, to: i + 1, directory: s[11]&attrDirectory != 0, first: int(binary.LittleEndian.Uint16(s[26:]))}
			if e.name = string(utf16.Decode(long)); e.name == "" {
				e.name = e.short
			}
			all = append(all, e)
			long, from = nil, i+1
		}
	}
	return all, v.slots
}

// partAt returns the offsets of the 13 characters in a slot of a long name.
func partAt() []int { return []int{1, 3, 5, 7, 9, 14, 16, 18, 20, 22, 24, 28, 30} }

func part(s []byte) (units []uint16) {
	for _, at := range partAt() {
		u := binary.LittleEndian.Uint16(s[at:])
		if u == 0 || u == 0xffff {
			break
		}
		units = append(units, u)
	}
	return units
}

func shortName(s []byte) string {
	name, ext := strings.TrimRight(string(s[:8]), " "), strings.TrimRight(string(s[8:11]), " ")
	if ext != "" {
		return name + "." + ext
	}
	return name
}

// names returns the names of the files in the root directory.
func (v *volume) names() (names []string) {
	all, _ := v.entries()
	for _, e := range all {
		if !e.directory {
			names = append(names, e.name)
		}
	}
	return names
}

// put writes a file to the root directory. It replaces a file of the same name.
func (v *volume) put(f File, now time.Time) error {
	all, used := v.entries()
	if i := slices.IndexFunc(all, func(e entry) bool { return e.called(f.Name) }); i >= 0 {
		if all[i].directory {
			return fmt.Errorf("%s already exists as a directory", f.Name)
		}
		if err := v.remove(all[i]); err != nil {
			return err
		}
	}
	first, err := v.store(f.Data)
	if err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	slots := describe(f, all, first, now)
	at := v.freeSlots(len(slots) / slotSize)
	if at < 0 {
		return fmt.Errorf("%s: too many files", f.Name)
	}
	copy(v.data[v.root+at*slotSize:], slots)
	if end := at + len(slots)/slotSize; end > used && end < v.slots {
		v.slot(end)[0] = 0
	}
	return nil
}

func (v *volume) remove(e entry) error {
	for n, steps := e.first, 0; n >= 2 && n <= v.highest; steps++ {
		if steps > v.highest {
			return fmt.Errorf("the clusters of %s form a loop; repair the file system first", e.name)
		}
		next := v.next(n)
		v.setNext(n, 0)
		n = next
	}
	for i := e.from; i < e.to; i++ {
		v.slot(i)[0] = freeSlot
	}
	return nil
}

// store writes data into free clusters and returns the first, or 0 if data is
// empty.
func (v *volume) store(data []byte) (first int, err error) {
	var chain []int
	want := (len(data) + v.cluster - 1) / v.cluster
	for n := 2; n <= v.highest && len(chain) < want; n++ {
		if v.next(n) == 0 {
			chain = append(chain, n)
		}
	}
	if len(chain) < want {
		return 0, fmt.Errorf("not enough space: the file needs %d KiB, and %d KiB are free", len(data)>>10, len(chain)*v.cluster>>10)
	}
	next := endOfChain
	for i, n := range slices.Backward(chain) {
		to := v.data[v.heap+(n-2)*v.cluster:][:v.cluster]
		clear(to[copy(to, data[i*v.cluster:]):])
		v.setNext(n, next)
		next = n
	}
	if want == 0 {
		return 0, nil
	}
	return next, nil
}

// freeSlots finds that many free slots in a row, or returns -1.
func (v *volume) freeSlots(want int) int {
	_, used := v.entries()
	run := 0
	for i := range v.slots {
		if run++; i < used && v.slot(i)[0] != freeSlot {
			run = 0
		}
		if run == want {
			return i + 1 - want
		}
	}
	return -1
}

// describe returns the slots of a file: the parts of its long name, the last one
// first, then a unique short name and the file's first cluster.
func describe(f File, all []entry, first int, now time.Time) []byte {
	s := make([]byte, slotSize)
	copy(s, alias(f.Name, all))
	s[11] = attrArchive
	date := uint16(max(now.Year()-1980, 0)<<9 | int(now.Month())<<5 | now.Day())
	clock := uint16(now.Hour()<<11 | now.Minute()<<5 | now.Second()/2)
	for at, value := range map[int]uint16{14: clock, 16: date, 18: date, 22: clock, 24: date, 26: uint16(first)} {
		binary.LittleEndian.PutUint16(s[at:], value)
	}
	binary.LittleEndian.PutUint32(s[28:], uint32(len(f.Data)))

	var sum byte
	for _, c := range s[:11] {
		sum = sum>>1 | sum<<7
		sum += c
	}
	out := s
	name := append(utf16.Encode([]rune(f.Name)), 0)
	letters := len(partAt())
	parts := (len(name) - 1 + letters - 1) / letters
	for i := range parts {
		p := make([]byte, slotSize)
		p[0], p[11], p[13] = byte(i+1), attrLongName, sum
		if i == parts-1 {
			p[0] |= lastPart
		}
		for j, at := range partAt() {
			unit := uint16(0xffff)
			if k := i*letters + j; k < len(name) {
				unit = name[k]
			}
			binary.LittleEndian.PutUint16(p[at:], unit)
		}
		out = append(p, out...)
	}
	return out
}

// alias returns a unique short name for a file.
func alias(name string, all []entry) string {
	plain := func(s string, most int) string {
		s = strings.Map(func(r rune) rune {
			if r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' {
				return r
			}
			return -1
		}, strings.ToUpper(s))
		return s[:min(len(s), most)]
	}
	base, ext := name, ""
	if i := strings.LastIndexByte(name, '.'); i > 0 {
		base, ext = name[:i], plain(name[i+1:], 3)
	}
	for n := 1; ; n++ {
		tail := fmt.Sprintf("~%d", n)
		short := fmt.Sprintf("%-8s%-3s", plain(base, 8-len(tail))+tail, ext)
		if !slices.ContainsFunc(all, func(e entry) bool { return e.short == shortName([]byte(short)) }) {
			return short
		}
	}
}
