package hub

import "github.com/hapaxkv/hapax/internal/base/glob"

// listStep is how many channels Channels looks at before it lets others use the hub.
const listStep = 1000

// Channels returns the channels that have subscribers and match pattern. nil matches all.
func (h *Hub) Channels(kind Kind, pattern []byte) (names []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	seen := 0
	for name := range h.topics[kind] {
		if pattern == nil || glob.Match(pattern, []byte(name)) {
			names = append(names, name)
		}
		if seen++; seen%listStep == 0 {
			h.mu.Unlock()
			h.mu.Lock()
		}
	}
	return names
}

// Each calls f for every subscription. f must not call the hub.
func (h *Hub) Each(f func(who Subscriber, kind Kind, name string)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for kind := range kinds {
		for name, t := range h.topics[kind] {
			for who := range t.subscribers {
				f(who, kind, name)
			}
		}
	}
}

// EachWhere calls f for every subscription of a kind whose name is chosen. Neither function may call the hub.
func (h *Hub) EachWhere(kind Kind, chosen func(name string) bool, f func(who Subscriber)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, t := range h.topics[kind] {
		if chosen(name) {
			for who := range t.subscribers {
				f(who)
			}
		}
	}
}

// Subscribers returns how many connections subscribe to a channel, not counting patterns.
func (h *Hub) Subscribers(kind Kind, channel []byte) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.topics[kind][string(channel)]; t != nil {
		return len(t.subscribers)
	}
	return 0
}

// Count returns how many channels or patterns have subscribers.
func (h *Hub) Count(kind Kind) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.topics[kind])
}
