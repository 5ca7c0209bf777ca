// FrameTicket: keeps a frame in its queue until its request has an outcome. Without any call the frame counts as filtered. Not
// thread-safe.
#pragma once

#include <cstdint>

namespace tideline {

class FrameTicket {
 public:
  virtual ~FrameTicket() = default;
  // The frame has its final outcome, and counts as lost unless answered() follows. False: discard the result, because an earlier
  // frame of the same sensor is being retried or the queue has closed; the frame is sent again in its turn.
  virtual bool claim() = 0;
  // After claim(). A stored queue keeps the frame until its owner reports `mark` as secured.
  virtual void answered(std::uint64_t mark) = 0;
  // Instead of claim(): the frame is sent again after a delay.
  virtual void retry() = 0;
};

}  // namespace tideline
