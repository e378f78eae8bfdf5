package main

import (
	"encoding/xml"
	"fmt"
	"testing"
)

func TestPageChartIsToScale(t *testing.T) {
	measured := Group{Name: groupReplays}
	for server, rate := range map[string]float64{hapax: 25_000, reference: 50_000, kvrocks: 90_000} {
		measured.Rows = append(measured.Rows, Row{Name: rowOldCached, Server: server, Metrics: summarize([]figures{{metricRate: rate}})})
	}
	var svg struct {
		Panels []struct {
			Title []string `xml:"text>tspan"`
			Bars  []struct {
				Texts []string `xml:"text"`
				Rect  struct {
					Width int `xml:"width,attr"`
				} `xml:"rect"`
			} `xml:"g"`
		} `xml:"g"`
	}
	r := Report{Groups: []Group{measured}}
	if err := xml.Unmarshal([]byte(r.chart()), &svg); err != nil {
		t.Fatal(err)
	}
	const want = "{[Old replays a second, cache higher is better] [{[Hapax 25.0k] {115}} {[Redis 50.0k] {230}} {[Valkey not measured] {0}}]}"
	if got := fmt.Sprint(svg.Panels[2]); got != want {
		t.Error(got)
	}
}
