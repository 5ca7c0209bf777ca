// How the members of a run call each other: workers, and behind them servers, by one numbering. Functions without state.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "net/transport/transport.h"
#include "train/protocol/messages.h"

namespace tideline::train {

// "worker-7": the name in the HELLO of a member that calls another.
std::string worker_name(std::uint32_t worker);
// The number in it; kInvalidArgument.
Result<std::uint32_t> worker_of_name(std::string_view name);

// A connection to another member, after the HELLO; of a run with that session. Errors as Transport::connect() and
// Channel::greet().
Result<std::unique_ptr<Channel>> call_member(Transport& transport, const TrainWork::Member& other, const wire::SessionId& session,
                                             std::uint32_t own, SteadyTime deadline);

}  // namespace tideline::train
