// StreamGates: a stream's motion filter and picture cache, by the rule of models/gates/picture_gates.h, and what its answers
// report of them. (docs/guides/gates.md)
//
// Pictures are looked at by one thread, in the order in which they came, and their answers settled by another, in the same order.
//
//   TIDELINE_TRY(const auto gates, StreamGates::make(request));
//   StreamGates::Way way = gates->look_at(picture);
//   auto answer = way.is_hit() ? gates->repeat(way, kept) : client.run(..);
//   gates->settle(way, answer, kept);
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "models/gates/picture_gates.h"
#include "net/client/client.h"
#include "net/wire/stream_messages.h"

namespace tideline::streams {

class StreamGates {
 public:
  using Way = PictureGates::Decision;

  // kInvalidArgument when the cache takes more memory than this program may.
  static Result<std::unique_ptr<StreamGates>> make(const wire::StartStream& request);

  // One that cannot be decoded is sent.
  Way look_at(const std::string& picture);
  // The answer that is known. An earlier request's failure is this one's too. REQUIRES: way.is_hit().
  Result<RunAnswer> repeat(const Way& way, wire::StreamAnswer& said) const;
  // The answer to a picture that was sent: it is kept for others, and compared with what was known.
  void settle(const Way& way, const Result<RunAnswer>& answer, wire::StreamAnswer& said) const;

 private:
  explicit StreamGates(std::vector<wire::PictureGate> gates);

  const std::vector<wire::PictureGate> gates_;
  PictureGates rules_;
};

}  // namespace tideline::streams
