// SendBatch: while one lives, the small requests that its thread starts are collected, and leave in one write for each
// connection. They leave at its end, or before the thread waits for a node. It is a scope and no argument, so that the executors
// between a pipeline and its connections need not know of it.
#pragma once

#include <memory>
#include <vector>

namespace tideline {

class RunLine;

class SendBatch {
 public:
  SendBatch();
  ~SendBatch();
  SendBatch(const SendBatch&) = delete;
  SendBatch& operator=(const SendBatch&) = delete;

  // False if this thread has no batch. The line must have a call under way until the next flush().
  static bool add(RunLine& line);
  static void flush();

 private:
  SendBatch* const outer_;
  std::vector<std::weak_ptr<RunLine>> lines_;
};

}  // namespace tideline
