#include "net/client/send_batch.h"

#include <utility>

#include "core/base/guard.h"
#include "net/client/run_line.h"

namespace tideline {
namespace {

thread_local SendBatch* current_batch = nullptr;

}  // namespace

SendBatch::SendBatch() : outer_(std::exchange(current_batch, this)) {}

SendBatch::~SendBatch() {
  flush();
  current_batch = outer_;
}

bool SendBatch::add(RunLine& line) {
  if (current_batch == nullptr) return false;
  current_batch->lines_.push_back(line.weak_from_this());
  return true;
}

void SendBatch::flush() {
  if (current_batch == nullptr) return;
  for (const auto& weak : current_batch->lines_)
    if (const auto line = weak.lock()) guarded("sending requests", [&] { line->flush(); });
  current_batch->lines_.clear();
}

}  // namespace tideline
