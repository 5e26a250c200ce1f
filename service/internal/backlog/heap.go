package backlog

import (
	"iter"
	"slices"
)

// A minHeap is a binary heap of values. Unlike container/heap, it does not allocate for each one.
type minHeap[T interface{ Before(T) bool }] []T

func (h *minHeap[T]) push(v T) {
	s := append(*h, v)
	for i := len(s) - 1; i > 0 && s[i].Before(s[(i-1)/2]); i = (i - 1) / 2 {
		s[i], s[(i-1)/2] = s[(i-1)/2], s[i]
	}
	*h = s
}

func (h *minHeap[T]) pop() T {
	s := *h
	first, last := s[0], len(s)-1
	s[0] = s[last]
	clear(s[last:])
	s = s[:last]
	s.siftDown(0)
	if cap(s) > 1024 && len(s) < cap(s)/4 {
		s = slices.Clone(s)
	}
	*h = s
	return first
}

func (h *minHeap[T]) remove(i int) {
	s := *h
	for ; i > 0; i = (i - 1) / 2 { // as if it were the least value
		s[i], s[(i-1)/2] = s[(i-1)/2], s[i]
	}
	h.pop()
}

// init establishes the heap order.
func (h minHeap[T]) init() {
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.siftDown(i)
	}
}

func (h minHeap[T]) siftDown(i int) {
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1].Before(h[child]) {
			child++
		}
		if !h[child].Before(h[i]) {
			return
		}
		h[i], h[child] = h[child], h[i]
	}
}

// ascending returns an iterator over the values of h in order. It leaves h unchanged.
func ascending[T interface{ Before(T) bool }](h minHeap[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		var frontier minHeap[heapNode[T]]
		if len(h) > 0 {
			frontier.push(heapNode[T]{h[0], 0})
		}
		for len(frontier) > 0 && yield(frontier[0].value) {
			left := 2*frontier.pop().position + 1
			for child := left; child < min(left+2, len(h)); child++ {
				frontier.push(heapNode[T]{h[child], child})
			}
		}
	}
}

type heapNode[T interface{ Before(T) bool }] struct {
	value    T
	position int
}

// Before orders nodes by their values.
func (n heapNode[T]) Before(other heapNode[T]) bool { return n.value.Before(other.value) }
