// CallerInputs: which inputs of a model the caller of a Deployment gives. The others, its constants and its state, have their
// values in the model's sample. Immutable.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "models/load/open_constants.h"
#include "models/load/signal_input.h"

namespace tideline {

class CallerInputs {
 public:
  CallerInputs() = default;
  // `loaded` must outlive it. `gives_state`: the caller carries the state. `omitted`: further inputs that it does not give.
  CallerInputs(const LoadedModel& loaded, bool gives_state, std::vector<std::string> omitted = {})
      : loaded_(&loaded), omitted_(std::move(omitted)) {
    for (const TensorSpec& spec : loaded.chain.cuts.front().tensors)
      is_given_.push_back(std::ranges::count(loaded.named_inputs, spec.name) + std::ranges::count(omitted_, spec.name) == 0);
    for (const StateLink& link : state_links(loaded.chain)) is_given_[link.input] = gives_state;
  }

  bool is_all() const { return std::ranges::find(is_given_, false) == is_given_.end(); }
  // Among the caller's inputs, of that input of the model.
  std::size_t position(std::size_t input) const {
    const auto before = static_cast<std::ptrdiff_t>(std::min(input, is_given_.size()));
    return static_cast<std::size_t>(std::count(is_given_.begin(), is_given_.begin() + before, true));
  }

  // REQUIRES: one for each input of the model.
  template <typename T>
  std::vector<T> select(std::vector<T> all) const {
    std::vector<T> given;
    for (std::size_t i = 0; i < all.size(); ++i)
      if (is_given_[i]) given.push_back(std::move(all[i]));
    return given;
  }

  // The inverse. REQUIRES: one for each input of the caller.
  Result<std::vector<Tensor>> complete(std::vector<Tensor> given) const {
    for (std::size_t i = 0; i < is_given_.size(); ++i) {
      if (is_given_[i]) continue;
      Buffer data = Buffer::copy_of(loaded_->sample[i].data.span());
      given.insert(given.begin() + static_cast<std::ptrdiff_t>(i), Tensor{loaded_->sample[i].spec, std::move(data)});
    }
    TIDELINE_CHECK_OK(fit_constants(*loaded_, given, omitted_));
    return given;
  }

 private:
  const LoadedModel* loaded_ = nullptr;
  std::vector<std::string> omitted_;
  std::vector<bool> is_given_;
};

}  // namespace tideline
