//! The controls of a sorted search (RFC 2891) and of a virtual list view.

use bindery_directory::{ReadView, SortKey, Sorter};
use bindery_wire::ResultCode;
use bindery_wire::control::sort::SortResponse;
use bindery_wire::control::virtual_list_view::VlvResponse;
use bindery_wire::oid::control;

use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// The outcome of a request to sort.
pub(super) struct Sorting {
    /// The value of the response control.
    response: Vec<u8>,
    /// Describes the keys for a cookie. `None` if the result is not sorted after all.
    pub(super) order: Option<String>,
}

/// What a search keeps for its result, and what puts its entries in order.
type Started = (Option<Box<Sorting>>, Option<Box<Sorter>>);

fn sort_response(result: ResultCode, attribute: Option<&[u8]>) -> Vec<u8> {
    let mut value = Vec::new();
    SortResponse { result, attribute }.write(&mut value);
    value
}

fn with_list_response(answer: Answer, result: ResultCode, [target, count]: [u64; 2]) -> Answer {
    let [target_position, content_count] = [target, count].map(|number| i32::try_from(number).unwrap_or(i32::MAX));
    let mut value = Vec::new();
    VlvResponse { target_position, content_count, result, context_id: None }.write(&mut value);
    answer.with_control(control::VLV_RESPONSE, value)
}

fn describe(keys: &[SortKey]) -> String {
    let describe = |SortKey { attribute, rule, reverse }: &SortKey| {
        format!("{reverse}:{}:{} ", attribute.escape_ascii(), rule.as_deref().unwrap_or_default().escape_ascii())
    };
    keys.iter().map(describe).collect()
}

impl Sorting {
    /// Checks the controls. Returns no sorter if the keys are unusable but not critical.
    pub(super) fn start(
        connection: &Connection,
        view: &ReadView,
        controls: &RequestControls,
    ) -> Result<Started, Answer> {
        let list_view = controls.rare().list_view.as_ref();
        let (keys, critical) = match (&controls.rare().sort, list_view) {
            (None, None) => return Ok((None, None)),
            (None, Some(_)) => {
                let answer = Answer::list_view_error("a virtual list view needs the sort control");
                return Err(with_list_response(answer, ResultCode::SORT_CONTROL_MISSING, [0, 0]));
            }
            (_, Some(_)) if controls.paged.is_some() => {
                return Err(Answer::unwilling("a virtual list view cannot be paged"));
            }
            (Some(sort), _) => sort,
        };
        let mut share = connection.server.held.share();
        let mut sorter = match Sorter::new(
            keys,
            view.schema(),
            Box::new(move |bytes, is_needed| share.grow_for_keys(bytes, is_needed)),
        ) {
            Ok(sorter) => Box::new(sorter),
            Err((error, at)) => {
                let answer = Answer::from(error);
                let response = sort_response(answer.code(), keys.get(at).map(|key| &key.attribute[..]));
                if *critical || list_view.is_some() {
                    return Err(answer.with_control(control::SORT_RESPONSE, response));
                }
                return Ok((Some(Box::new(Sorting { response, order: None })), None));
            }
        };
        if let Some(Err(error)) = list_view.map(|own| sorter.narrow(own.clone(), view.schema())) {
            let answer = Answer::list_view_error(error.diagnostic);
            return Err(with_list_response(answer, ResultCode::INAPPROPRIATE_MATCHING, [0, 0]));
        }
        let sorting = Sorting { response: sort_response(ResultCode::SUCCESS, None), order: Some(describe(keys)) };
        Ok((Some(Box::new(sorting)), Some(sorter)))
    }

    /// Adds the response controls to the result of the search.
    pub(super) fn conclude(&self, answer: Answer, sorter: Option<&Sorter>) -> Answer {
        if ![ResultCode::SUCCESS, ResultCode::SIZE_LIMIT_EXCEEDED].contains(&answer.code()) {
            return answer;
        }
        let sorted = |answer: Answer| answer.with_control(control::SORT_RESPONSE, self.response.clone());
        match sorter.and_then(Sorter::list_position).map(|position| (position.target, position.count)) {
            None => sorted(answer),
            Some((Some(target), count)) => with_list_response(sorted(answer), ResultCode::SUCCESS, [target, count]),
            Some((None, count)) => {
                let answer =
                    Answer::list_view_error(format!("the offset is outside the list, which has {count} entries"));
                with_list_response(sorted(answer), ResultCode::OFFSET_RANGE_ERROR, [0, count])
            }
        }
    }
}
