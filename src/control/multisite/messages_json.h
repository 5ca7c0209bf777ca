// The JSON conversions of messages.h, for the stored records that contain them. Include only from .cpp files.
#pragma once

#include "control/multisite/messages.h"
#include "control/site/records.h"

namespace tideline::multisite {

NLOHMANN_JSON_SERIALIZE_ENUM(Phase, {{Phase::kDone, "done"},
                                     {Phase::kDownloading, "downloading"},
                                     {Phase::kTrial, "trial"},
                                     {Phase::kFailed, "failed"},
                                     {Phase::kSkipped, "skipped"}})
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Report, run, program, model, model_hash, cameras, cameras_up, alarms, month_bytes,
                                                budget_bytes, order, phase, note, problem)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Order, number, id, name, trial_ms, is_confirmed, withdrawn)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Uplink, node, host, port, monthly_bytes)

}  // namespace tideline::multisite
