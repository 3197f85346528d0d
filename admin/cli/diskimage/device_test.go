package diskimage

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

// strict is a disk that takes only whole sectors.
type strict struct{ memory }

func (s strict) ReadAt(p []byte, at int64) (int, error) {
	if (int64(len(p))|at)%sectorSize != 0 {
		return 0, errors.New("not aligned")
	}
	return s.memory.ReadAt(p, at)
}

func (s strict) WriteAt(p []byte, at int64) (int, error) {
	if (int64(len(p))|at)%sectorSize != 0 {
		return 0, errors.New("not aligned")
	}
	return s.memory.WriteAt(p, at)
}

func TestSectors_AlignReadsAndWrites(t *testing.T) {
	disk := sectors{strict{bytes.Repeat([]byte("."), 2*sectorSize)}}
	_, writeErr := disk.WriteAt([]byte("abcd"), sectorSize-2)
	got := make([]byte, 6)
	if _, err := disk.ReadAt(got, sectorSize-3); err != nil || writeErr != nil || string(got) != ".abcd." {
		t.Errorf("got %q, %v, %v", got, err, writeErr)
	}
}

func TestCheckFits_WantsTheSectorsOfTheTable(t *testing.T) {
	for _, c := range []struct {
		sector    int
		iso, fits bool
	}{{sector: 512, fits: true}, {sector: 4096}, {sector: 2048, iso: true, fits: true}} {
		d := Device{File: os.Stdin, sector: c.sector}
		if err := d.CheckFits(&Image{ISO: c.iso}); (err == nil) != c.fits {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
