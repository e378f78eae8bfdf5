package wal

import (
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// When every commit is synced, frames may bypass the kernel's page cache
// (Options.DirectIO). Then one system call writes and syncs, and does not wait for dirty
// pages of other files. Such a write consists of complete blocks. The block in which the
// log ends is written again with the bytes that it already has. The rest of the last
// block is filled with zeros, which it already contains. So a file looks the same however
// it was written, and a crash leaves the same traces.
//
// Direct writes go only to space that was allocated before. A frame that makes the file
// grow is written through the page cache, and so is everything while the policy does not
// sync every commit. Both ways may alternate in one file. A direct write guarantees only
// its own bytes, so what is in the page cache is synced before it. A failed direct write
// ends the log like a failed sync (I8).

// directBufferBytes is the greatest size of the buffer. A larger frame is written in
// pieces.
const directBufferBytes = 1 << 20

// directWriter holds the blocks of the next direct write. The leader owns it.
type directWriter struct {
	buf []byte // aligned, of whole blocks
	// buf begins with the written part of the log's last block, up to offset at in the
	// live segment. If at is 0, that part must be read from the file first.
	at int64
}

// directFile returns the file for a direct write of a frame of this size, or nil if the
// frame must go through the page cache.
func (l *Log) directFile(frameBytes int) vfs.DirectFile {
	s := l.w.live
	if !l.o.DirectIO || s.notDirect || !l.syncsEveryCommit() {
		return nil
	}
	if frameBytes > directBufferBytes && l.slow() {
		return nil // each piece would wait for the disk, and the next frame would be larger still
	}
	if s.direct == nil {
		direct, err := l.o.FS.OpenDirect(l.o.path(s.name))
		if err != nil {
			l.noDirect(s, err)
			return nil
		}
		s.direct = direct
	}
	block := int64(s.direct.BlockBytes())
	if l.w.offset+int64(frameBytes) > int64(s.header.sizeBytes)&^(block-1) {
		return nil
	}
	return s.direct
}

// noDirect marks s as not writable directly. The first time, it logs the reason.
func (l *Log) noDirect(s *segment, err error) {
	s.notDirect = true
	if l.stats.direct.Swap(directOff) != directOff {
		l.o.Notef("The log is written through the page cache: %s does not support direct writes: %v", s.name, err)
	}
}

// writeDirectly writes and syncs a frame. unsupported means that nothing was written, and
// that the frame must go through the page cache.
func (l *Log) writeDirectly(d vfs.DirectFile, frame []byte, seq uint64, last journal.LSN) (unsupported bool, err error) {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if err := l.syncWrittenLocked(); err != nil {
		return false, err
	}
	start := l.now()
	l.busy.sync.Store(max(start, 1))
	err = l.writeBlocks(d, frame)
	l.busy.sync.Store(0)
	if err != nil {
		l.w.direct.at = 0
		if vfs.IsUnsupported(err) {
			l.noDirect(l.w.live, err)
			return true, nil
		}
		return false, l.poison("direct write to "+l.w.live.name, err)
	}
	l.stats.direct.Store(directOn)
	l.wrote(len(frame), seq, last)
	l.syncedUpTo(last, seq, start)
	return false, nil
}

// writeBlocks writes frame in complete blocks. When it returns nil, the frame is on disk.
func (l *Log) writeBlocks(d vfs.DirectFile, frame []byte) error {
	block := int64(d.BlockBytes())
	from := l.w.offset &^ (block - 1)
	held, err := l.lastBlock(d, int(l.w.offset-from), len(frame))
	if err != nil {
		return err
	}
	pieces := 0
	for len(frame) > 0 {
		buf := l.w.direct.buf
		n := copy(buf[held:], frame)
		frame = frame[n:]
		end := held + n
		whole := (end + int(block) - 1) &^ (int(block) - 1)
		clear(buf[end:whole])
		pieces++
		if err := d.WriteBlocks(buf[:whole], from, len(frame) == 0 && pieces == 1); err != nil {
			return err
		}
		tail := end &^ (int(block) - 1)
		held = copy(buf, buf[tail:end])
		from += int64(tail)
	}
	l.w.direct.at = from + int64(held)
	if pieces == 1 {
		return nil
	}
	return l.w.live.file.Sync() // the pieces were written without a sync
}

// lastBlock makes sure that the buffer is large enough, and that it begins with the first
// held bytes of the log's last block.
func (l *Log) lastBlock(d vfs.DirectFile, held, frameBytes int) (int, error) {
	w, block := &l.w.direct, d.BlockBytes()
	want := min(held+frameBytes+block, max(directBufferBytes, 2*block))
	if len(w.buf) < want {
		size := block
		for size < want {
			size *= 2
		}
		buf := vfs.AlignedBuffer(size, block)
		copy(buf, w.buf)
		w.buf = buf
	}
	if held == 0 || w.at == l.w.offset {
		return held, nil
	}
	_, err := l.w.live.file.ReadAt(w.buf[:held], l.w.offset-int64(held))
	return held, err
}

// Whether frames are written directly.
const (
	directUnused int32 = iota
	directOn
	directOff // it was tried and is not supported
)

// Direct tells whether frames are currently written directly.
func (l *Log) Direct() bool {
	return l.o.DirectIO && l.syncsEveryCommit() && l.stats.direct.Load() == directOn
}
