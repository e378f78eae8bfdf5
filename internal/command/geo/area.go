package geo

import (
	"math"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// area is a circle or a box around a position.
type area struct {
	center        position
	radius        float64 // in units
	width, height float64 // of a box, in units
	box           bool
	unitMeters    float64
}

func (a *area) parseCircle(radius, unit []byte) (err error) {
	var ok bool
	if a.radius, ok = command.ParseFloat(radius); !ok {
		return command.Error("ERR need numeric radius")
	}
	if a.radius < 0 {
		return command.Error("ERR radius cannot be negative")
	}
	a.unitMeters, err = parseUnit(unit)
	return err
}

func (a *area) parseBox(width, height, unit []byte) (err error) {
	var ok bool
	if a.width, ok = command.ParseFloat(width); !ok {
		return command.Error("ERR need numeric width")
	}
	if a.height, ok = command.ParseFloat(height); !ok {
		return command.Error("ERR need numeric height")
	}
	if a.width < 0 || a.height < 0 {
		return command.Error("ERR height or width cannot be negative")
	}
	a.box = true
	a.unitMeters, err = parseUnit(unit)
	return err
}

// has reports whether a position is in the area, and how far it is from the center.
func (a *area) has(p position) (meters float64, ok bool) {
	if a.box {
		if p.metersNorth(a.center) > a.height*a.unitMeters/2 ||
			p.metersTo(position{a.center.longitude, p.latitude}) > a.width*a.unitMeters/2 {
			return 0, false
		}
		return a.center.metersTo(p), true
	}
	meters = a.center.metersTo(p)
	return meters, meters <= a.radius*a.unitMeters
}

// reach returns by how many degrees positions in the area differ from the center at most.
func (a *area) reach() (longitude, latitude float64) {
	const margin = 1e-6 // more than any rounding
	meters := a.radius
	if a.box {
		meters = (a.width + a.height) / 2 // half of each side: at least as far as any corner
	}
	angle := meters * a.unitMeters / earthRadiusMeters
	latitude = degrees(angle) + margin
	if math.Abs(a.center.latitude)+latitude >= 90 { // around a pole
		return maxLongitude, latitude
	}
	return degrees(math.Asin(min(math.Sin(angle)/math.Cos(radians(a.center.latitude)), 1))) + margin, latitude
}

// cells visits ranges of scores, from least to below end, that together have all positions in the
// area. They are up to four cells of the finest grid for which this is enough.
func (a *area) cells(visit func(least, end float64) (more bool)) {
	longitude, latitude := a.reach()
	for bits := coordinateBits; bits > 0; bits-- {
		n := 1 << bits
		index := func(v, limit float64) int { return int(math.Floor((v + limit) / (2 * limit) * float64(n))) }
		west, east := index(a.center.longitude-longitude, maxLongitude), index(a.center.longitude+longitude, maxLongitude)
		south, north := index(max(a.center.latitude-latitude, -maxLatitude), maxLatitude), index(min(a.center.latitude+latitude, maxLatitude), maxLatitude)
		if east-west > 1 || north-south > 1 {
			continue
		}
		for x := west; x <= east; x++ {
			column := x & (n - 1) // the grid goes around the earth
			for y := south; y <= north; y++ {
				if !visitCell(column, y, bits, visit) || column == 0 && !visitCell(n, y, bits, visit) { // n is 180 degrees itself
					return
				}
			}
		}
		return
	}
	visit(0, 1<<(2*coordinateBits+2))
}

func visitCell(x, y, bits int, visit func(least, end float64) bool) bool {
	cell, shift := interleave(uint32(y), uint32(x)), 2*(coordinateBits-bits)
	return visit(float64(cell<<shift), float64((cell+1)<<shift))
}

// found is a member in an area.
type found struct {
	member   []byte
	score    float64
	position position
	meters   float64
}

// find returns the members in the area, in no order. If limit is above 0, it returns at most so
// many.
func (a *area) find(set *shard.Collection, limit int64) (all []found) {
	a.cells(func(least, end float64) bool {
		full := false
		set.Walk(set.RankOfScore(least, false), false, func(member, value []byte) bool {
			x := found{member: member, score: set.ScoreIn(value)}
			if x.score >= end {
				return false
			}
			x.position = positionOf(x.score)
			var ok bool
			if x.meters, ok = a.has(x.position); ok {
				all = append(all, x)
				full = int64(len(all)) == limit
			}
			return !full
		})
		return !full
	})
	return all
}
