// ResultFormat: everything that is needed to turn a result that a node has stored into an event. The coordinator saves it with
// each stream, so that results are read with the model that computed them, whatever the files say by then. Pure functions.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "models/load/load.h"
#include "net/client/client.h"
#include "net/wire/stream_messages.h"
#include "runtime/events/model_signature.h"
#include "runtime/events/stored_result.h"

namespace tideline::fleet {

struct ResultFormat : ModelSignature {
  bool with_pictures = false;  // results have their whole frame, and not only its size
  bool is_of_crops = false;    // results have no outputs, which are in those of the first task
  bool operator==(const ResultFormat&) const = default;
};

// Of the whole model and its exits.
ResultFormat result_format_of(const LoadedModel& loaded);

// One line of JSON, and back. kInvalidArgument for anything else.
std::string write_result_format(const ResultFormat& format);
Result<ResultFormat> parse_result_format(std::string_view text);

// As in runtime/events/stored_result.h, also for the results of crops.
Result<StoredResult> read_stored_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                        const ResultFormat& format);

}  // namespace tideline::fleet
