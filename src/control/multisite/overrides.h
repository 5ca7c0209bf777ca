// A site's own changes of a model.yaml, carried over to the next version's. Pure.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline::multisite {

// `next` with each key in which `own` differs from `base`, the text that the site was sent. Other keys, comments and layout are
// those of `next`. `name` is for errors.
Result<std::string> with_overrides(const std::string& base, const std::string& own, std::string next, const std::string& name);

}  // namespace tideline::multisite
