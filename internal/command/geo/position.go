package geo

import (
	"math"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/command"
)

// A position is stored as the score of its member: latitude and longitude as numbers of 26 bits,
// which alternate bit by bit, longitude first. So positions whose scores begin with the same
// bits are in the same cell of a grid. These are the constants and the order of operations of
// Redis, so that scores and distances are the same to the last bit.
const (
	coordinateBits = 26
	maxLongitude   = 180
	maxLatitude    = 85.05112878 // the poles are not covered

	earthRadiusMeters = 6372797.560856
)

// position is in degrees.
type position struct{ longitude, latitude float64 }

func parsePosition(longitude, latitude []byte) (p position, err error) {
	var ok [2]bool
	p.longitude, ok[0] = command.ParseFloat(longitude)
	p.latitude, ok[1] = command.ParseFloat(latitude)
	if !ok[0] || !ok[1] {
		return p, command.ErrNotFloat
	}
	if math.Abs(p.longitude) > maxLongitude || math.Abs(p.latitude) > maxLatitude {
		return p, command.Error("ERR invalid longitude,latitude pair " + sixDecimals(p.longitude) + "," + sixDecimals(p.latitude))
	}
	return p, nil
}

// sixDecimals is %f of C.
func sixDecimals(f float64) string {
	return strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(f, 'f', 6, 64), "+")) // also +Inf
}

// score encodes a position. The greatest latitude is maxLatitude, or 90 for a standard geohash.
func (p position) score(greatestLatitude float64) uint64 {
	return interleave(share(p.latitude, greatestLatitude), share(p.longitude, maxLongitude))
}

// share returns where v is between -limit and limit, as a number of 26 bits.
func share(v, limit float64) uint32 {
	return uint32((v + limit) / (2 * limit) * (1 << coordinateBits))
}

// positionOf decodes a score to the middle of its cell.
func positionOf(score float64) position {
	bits := bitsOf(score)
	return position{middle(gather(bits>>1), maxLongitude), middle(gather(bits), maxLatitude)}
}

// bitsOf converts a score as amd64 does. ZADD can store any score, and Go leaves it to the processor what one becomes
// that does not fit.
func bitsOf(score float64) uint64 {
	switch {
	case score < math.MinInt64 || score >= 1<<64:
		return 1 << 63
	case score < 0:
		return uint64(int64(score))
	}
	return uint64(score)
}

// middle is the opposite of share. The conversions keep compilers from rounding only once.
func middle(n uint32, limit float64) float64 {
	const cells = 1 << coordinateBits
	from := -limit + float64(float64(n)/cells*(2*limit))
	to := -limit + float64(float64(n+1)/cells*(2*limit))
	return min(max((from+to)/2, -limit), limit)
}

// interleave puts the bits of even before those of odd.
func interleave(even, odd uint32) uint64 { return spread(even) | spread(odd)<<1 }

// spread puts a zero between all bits of n.
func spread(n uint32) uint64 {
	x := uint64(n)
	x = (x | x<<16) & 0x0000FFFF0000FFFF
	x = (x | x<<8) & 0x00FF00FF00FF00FF
	x = (x | x<<4) & 0x0F0F0F0F0F0F0F0F
	x = (x | x<<2) & 0x3333333333333333
	return (x | x<<1) & 0x5555555555555555
}

// gather is the opposite of spread. It ignores the bits between.
func gather(x uint64) uint32 {
	x &= 0x5555555555555555
	x = (x | x>>1) & 0x3333333333333333
	x = (x | x>>2) & 0x0F0F0F0F0F0F0F0F
	x = (x | x>>4) & 0x00FF00FF00FF00FF
	x = (x | x>>8) & 0x0000FFFF0000FFFF
	return uint32(x | x>>16)
}

// geohash returns the standard geohash of a position. Its last character is always 0, because 52
// bits are ten characters.
func (p position) geohash() string {
	const alphabet, bitsPerCharacter = "0123456789bcdefghjkmnpqrstuvwxyz", 5
	bits := p.score(90)
	text := []byte("00000000000")
	for i := range len(text) - 1 {
		text[i] = alphabet[bits>>(2*coordinateBits-bitsPerCharacter*(i+1))&31]
	}
	return string(text)
}

func radians(degrees float64) float64 { return float64(degrees * (math.Pi / 180)) }
func degrees(radians float64) float64 { return radians / (math.Pi / 180) }

// metersTo returns the distance on a sphere, by the haversine formula.
func (p position) metersTo(q position) float64 {
	v := math.Sin((radians(q.longitude) - radians(p.longitude)) / 2)
	if v == 0 {
		return p.metersNorth(q)
	}
	from, to := radians(p.latitude), radians(q.latitude)
	u := math.Sin((to - from) / 2)
	a := float64(u*u) + float64(math.Cos(from)*math.Cos(to)*v*v)
	return 2 * earthRadiusMeters * math.Asin(math.Sqrt(a))
}

// metersNorth is metersTo for positions with the same longitude.
func (p position) metersNorth(q position) float64 {
	return earthRadiusMeters * math.Abs(radians(q.latitude)-radians(p.latitude))
}

// parseUnit returns how many meters a unit has.
func parseUnit(arg []byte) (meters float64, err error) {
	switch command.Lowered(arg) {
	case "m":
		return 1, nil
	case "km":
		return 1000, nil
	case "ft":
		return 0.3048, nil
	case "mi":
		return 1609.34, nil
	}
	return 0, command.Error("ERR unsupported unit provided. please use M, KM, FT, MI")
}
